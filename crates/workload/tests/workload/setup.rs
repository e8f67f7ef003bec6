//! `[[setup]]` and `[[request]]`: error messages.

use super::errors::Page;
use super::{BASE, parse};

#[test]
fn steps_of_the_setup() {
    let mut page = Page::default();
    for step in [
        "",
        "run = \"true\"\nrequest = \"GET /\"",
        "run = \"true\"\nbody = \"x\"",
        "run = \"sh -c 'x\"",
        "run = \"zzqqxxyyww\"",
        "run = \"true {{ pears }}\"",
        "rnu = \"true\"",
        "run = \"true\"\nnode = \"D\"",
        "request = \"/join\"",
    ] {
        page.add(step.lines().last().unwrap_or("nothing"), parse(&format!("{BASE}\n[[setup]]\n{step}\n")));
    }
    page.add("no table in double brackets", parse(&format!("{BASE}\n[setup]\nrun = \"true\"\n")));
    insta::assert_snapshot!("steps_of_the_setup", page.0);
}

#[test]
fn single_requests() {
    let write = "at = \"1s\"\nnode = \"A\"\nf = \"write\"\nkey = \"x\"\nvalue = \"one\"";
    let with =
        |requests: &[&str]| parse(&format!("{BASE}\n[[request]]\n{}\n", requests.join("\n[[request]]\n")));
    let earlier = write.replace("1s", "0s").replace("\"A\"", "\"leader\"").replace("one", "-1");
    let requests = with(&[write, &earlier]).unwrap().requests;
    let read: Vec<_> =
        requests.iter().map(|one| format!("{} {}", one.node, one.request.value.to_json())).collect();
    assert_eq!(read, ["leader -1", "A \"one\""]);

    let mut page = Page::default();
    for (right, wrong) in
        [("1s", "1h"), ("\"A\"", "\"D\""), ("write", "wirte"), ("key = \"x\"", ""), ("one", "17")]
    {
        page.add(&format!("{wrong} for {right}"), with(&[&write.replace(right, wrong)]));
    }
    page.add("twice", with(&[write, write]));
    insta::assert_snapshot!("single_requests", page.0);
}
