use super::*;

#[test]
fn a_credential_is_masked_by_its_place() {
    for (text, masked) in [
        ("kv --password admin --port 1", "kv --password [secret] --port 1"),
        ("kv --api-key=Zq81-made-up", "kv --api-key=[secret]"),
        ("DB_PASS=x7 PORT=1", "DB_PASS=[secret] PORT=1"),
        (r#"{"dbPassword": "a \"b\" c", "key": "k1"}"#, r#"{"dbPassword": "[secret]", "key": "k1"}"#),
        (r#""{\"secret\":\"abc\"}""#, r#""{\"secret\":\"[secret]\"}""#),
        ("GET /k?token=9fJ2kq1x&key=k1", "GET /k?token=[secret]&key=k1"),
        ("postgres://ann:p%40ss@db:5432/x", "postgres://ann:[secret]@db:5432/x"),
        ("postgres://ann:p@ss@db/x", "postgres://ann:[secret]@db/x"),
        ("https://made_up_0123456789@git/x", "https://[secret]@git/x"),
        ("<password>x7</password>", "<password>[secret]</password>"),
        ("Authorization: Bearer abc.def", "Authorization: Bearer [secret]"),
        ("*2 $4 AUTH $7 hunter2", "*2 $4 AUTH [secret]"),
        ("CREATE USER ann PASSWORD 'x y'", "CREATE USER ann PASSWORD '[secret]'"),
        ("requirepass foobared", "requirepass [secret]"),
        ("curl -s -u ann:x7 http://a/?pass=y8", "curl -s -u ann:[secret] http://a/?pass=[secret]"),
        ("curl -d pass=y8 -u 'ann:x 7'", "curl -d pass=[secret] -u 'ann:[secret]'"),
        ("curl -u secret:x7", "curl -u secret:[secret]"),
        ("etcdctl --user=root:x7 get k", "etcdctl --user=root:[secret] get k"),
        ("mysql -uroot -px7 -P3306 db", "mysql -uroot -p[secret] -P3306 db"),
        (r#""mariadb-admin -p\"x 7\" ping""#, r#""mariadb-admin -p\"[secret]\" ping""#),
    ] {
        assert_eq!([mask(text), mask(masked)], [masked; 2]);
    }
}

#[test]
fn settings_data_and_sentences_stay() {
    for text in [
        "WRITE_QUORUM=2 PWD=/home/ann AUTH_METHOD=trust use_password=true",
        r#"{"key":"k900000001","token":1700000000123,"routing_key":"k3","bypass":7}"#,
        r#"stale-token = "Compare the numbers before each write.""#,
        "If the other rules pass: vote once in a term",
        "password authentication failed for http://ann@db:5432/",
        "kv --auth trust --password {{ word }} --secret \"$SECRET\" --password-file /run/x",
        "docker run -u app:app -p3306:3306 mysql",
        "mysql -p db; curl -u ann:$WORD; curl -u [secret:LOGIN]; mkdir -pv x",
    ] {
        assert_eq!(mask(text), text);
    }
}

#[test]
fn a_file_of_variables_has_settings_and_secrets() {
    let text = "PEERS=n1:8000,n2:8000\nTAG=3.12-slim\nCOMPOSE_PROJECT_NAME=Lab2-of-Ann\nPAY=sk_Made0up\nSIGN=Ee$$made-up\n";
    learn_value("app.env", text);
    learn_as_read("SIGN", "Ee$made-up");
    assert_eq!(mask("n1:8000,n2:8000 3.12-slim sk_Made0up"), "n1:8000,n2:8000 3.12-slim [secret:PAY]");
    assert_eq!(mask("Lab2-of-Ann-kv-1"), "Lab2-of-Ann-kv-1");
    assert_eq!(mask("Ee$made-up"), "[secret:SIGN_2]");
}

#[test]
fn a_known_secret_is_masked_in_each_spelling_and_where_it_is_cut() {
    learn("odd", "Ox \"made/up\" 17");
    let masked = [
        "a Ox \"made/up\" 17.",
        r#"Ox \"made/up\" 17"#,
        "Ox%20%22made%2Fup%22%2017",
        "b Ox \"made…",
        "POST …up\" 17 c",
    ]
    .map(mask);
    assert_eq!(
        masked,
        ["a [secret:ODD].", "[secret:ODD]", "[secret:ODD]", "b [secret]…", "POST …[secret] c"]
    );
}

#[test]
fn a_plain_word_is_concealed_only_as_a_credential() {
    assert_eq!(conceal("PG_PASSWORD", "postgres"), "[secret:PG_PASSWORD]");
    assert_eq!(
        conceal("command", "postgres -U postgres://a:postgres@b"),
        "postgres -U postgres://a:[secret:PG_PASSWORD]@b"
    );
    assert_eq!(conceal("command", "mysql -ppostgres"), "mysql -p[secret:PG_PASSWORD]");
    assert_eq!(reveal("x [secret:PG_PASSWORD] [secret]").unwrap(), "x postgres [secret]");
    assert!(for_child().contains(&("HARNESS_SECRET_PG_PASSWORD".to_owned(), "postgres".to_owned())));
    assert_eq!(reveal("[secret:NOT_SET_ANYWHERE]"), Err("NOT_SET_ANYWHERE".to_owned()));
}

#[test]
fn a_secret_is_looked_up_in_its_file() {
    let folder = tempfile::tempdir().unwrap();
    let (file, copy) = (folder.path().join("my lab.env"), folder.path().join("copy.env"));
    let text = "W=2\n# OLD=Aa-made-up-0\nexport DSN='Bb-made-up-1'  # ours\nURL=x://a:Cc-made-up-2@b\n";
    learn_file(&file, text);
    let concealed = conceal("command", "kv Bb-made-up-1 2");
    assert!(
        concealed.starts_with("kv [secret:DSN@/") && concealed.ends_with("my%20lab.env] 2"),
        "{concealed}"
    );
    std::fs::write(&copy, text.replace("Bb", "Dd")).unwrap();
    assert_eq!(reveal(&concealed.replace("my%20lab", "copy")).unwrap(), "kv Dd-made-up-1 2");
}
