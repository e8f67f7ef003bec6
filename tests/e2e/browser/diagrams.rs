//! Layout checks of a report's diagrams at each width.

use serde_json::json;

use crate::browser::cdp::Browser;

/// Lists layout defects of the visible diagrams.
pub const FLAWS: &str = "[...document.querySelectorAll('svg.diagram')].filter((svg) => svg.checkVisibility()).flatMap((svg) => {
    const [whole, figure] = [svg.getBoundingClientRect(), svg.parentElement];
    const flaws = figure.scrollWidth > figure.clientWidth ? [`scrolls: ${svg.ariaLabel}`] : [];
    const texts = [...svg.querySelectorAll('text')].map((text) => [text, text.getBoundingClientRect()]);
    for (const [text, box] of texts) {
        const px = (parseFloat(getComputedStyle(text).fontSize) * whole.width) / svg.viewBox.baseVal.width;
        if (px < 9.5) flaws.push(`small: ${text.textContent}`);
        if (box.left < whole.left - 1 || box.right > whole.right + 1) flaws.push(`cut off: ${text.textContent}`);
        const covers = ([other, { left, right, top, bottom }]) =>
            other !== text && left < box.right - 2 && box.left < right - 2 && top < box.bottom - 4 && box.top < bottom - 4;
        if (texts.some(covers)) flaws.push(`covered: ${text.textContent}`);
    }
    return flaws;
})";

/// For a report with one violation, in which one message arrives and one is lost.
#[track_caller]
pub fn can_be_read(browser: &mut Browser) {
    let shown = browser.eval(
        "['svg.diagram', '.message polygon', '.message.lost'].map((part) => \
         [...document.querySelectorAll(`.violation ${part}`)].filter((found) => found.getBoundingClientRect().width).length)",
    );
    assert_eq!(shown, json!([1, 1, 1]));
    assert_eq!(browser.eval(FLAWS), json!([]));
    let first = browser.eval("document.querySelector('[data-field=proof], table').tagName");
    assert_eq!(first, "DIV", "the story comes before the table of checks");
}
