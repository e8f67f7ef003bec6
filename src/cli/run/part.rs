//! The hidden flag by which a child process learns its share of several workloads.

use reports::style::Style;

/// The file that a child process runs, and the style of its output.
#[derive(Clone, Copy, Debug)]
pub struct Part {
    /// The file's index on the command line.
    pub file: usize,
    pub style: Style,
}

/// `FILE WIDTH COLOUR ASCII`, numbers and 0 or 1.
pub fn part(text: &str) -> Result<Part, String> {
    let numbers: Vec<usize> = text.split(' ').filter_map(|word| word.parse().ok()).collect();
    let [file, width, colour, ascii] = numbers[..] else { return Err("expected four numbers".to_owned()) };
    Ok(Part { file, style: Style { width, colour: colour == 1, ascii: ascii == 1 } })
}

impl Part {
    /// Uses the style of the parent process for all further output.
    pub fn begin(self) {
        self.style.assume();
    }

    pub fn word(self) -> String {
        let Style { width, colour, ascii } = self.style;
        format!("{} {width} {} {}", self.file, u8::from(colour), u8::from(ascii))
    }
}
