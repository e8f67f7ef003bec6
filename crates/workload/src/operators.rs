//! Finds what only a shell would carry out in a command that gets none. As mere arguments, `| false` or `> file` let a command
//! succeed without doing what it says.
//!
//! The same characters also occur in arguments that need no shell, such as `http://a/?b=1&c=2`. Those pass.

/// The first such operator. `is_program` tells `a|sort` from a pattern.
pub(super) fn first(command: &str, is_program: impl Fn(&str) -> bool) -> Option<&'static str> {
    let bare = unquoted(command);
    let words: Vec<&str> = bare.split_whitespace().collect();
    // ssh hands its arguments to a shell.
    let local = words.iter().take_while(|word| word.rsplit('/').next() != Some("ssh"));
    local.enumerate().find_map(|(at, word)| {
        let next = words.get(at + 1).copied();
        let is_operator = |operator: &&str| {
            let Some((before, after)) = word.split_once(*operator) else { return false };
            match *operator {
                // It ends the command of find(1).
                ";" if *word == ";" && words[..at].iter().any(|word| word.starts_with("-exec")) => false,
                "|" | ";" | "&" if after.is_empty() => next.is_some(),
                "|" | ";" | "&" => is_program(after) || before.is_empty() && *operator != "&",
                ">" | "<" => {
                    let file =
                        Some(after.trim_start_matches(*operator)).filter(|file| !file.is_empty()).or(next);
                    // To discard or merge output is no part of a command's effect.
                    let file = file.filter(|file| *file != "/dev/null" && !file.starts_with(['&', '=']));
                    file.is_some_and(|file| {
                        ["", "1", "2", "&"].contains(&before) || file.starts_with('/') && !word.ends_with('>')
                    })
                }
                _ => true,
            }
        };
        ["&&", "||", "$(", "`", "|", ";", "&", ">", "<"].into_iter().find(is_operator)
    })
}

/// `command` without comments, and with `_` for all that is quoted or escaped.
fn unquoted(command: &str) -> String {
    let (mut bare, mut quote, mut letters) = (String::from(" "), None, command.chars());
    while let Some(letter) = letters.next() {
        bare.push(match (quote, letter) {
            (None | Some('"'), '\\') => {
                letters.next().filter(|next| *next == '\n' && quote.is_none()).unwrap_or('_')
            }
            (None, '#') if bare.ends_with(char::is_whitespace) => {
                letters.find(|next| *next == '\n').unwrap_or(' ')
            }
            (None, '"' | '\'') => {
                quote = Some(letter);
                '_'
            }
            (None, _) => letter,
            (Some(_), _) => {
                quote.take_if(|quote| *quote == letter);
                '_'
            }
        });
    }
    bare
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operators_are_told_from_arguments() {
        for (command, operator) in [
            ("echo compact | false", Some("|")),
            ("echo 'compact'|false", Some("|")),
            ("a&&b", Some("&&")),
            ("a; b", Some(";")),
            ("a & b", Some("&")),
            ("echo 1 >> 'a file'", Some(">")),
            ("echo on>/flag", Some(">")),
            ("psql <compact.sql", Some("<")),
            ("kill $(cat pid)", Some("$(")),
            ("echo a | ssh b", Some("|")),
            (r#"sh -c 'a | b' "\" && " \; c # d | e"#, None),
            ("curl http://a/?b=1&c=2", None),
            ("grep -E up|ready log > /dev/null 2>&1", None),
            ("psql -c VACUUM;", None),
            ("find . -exec rm {} ; -print", None),
            ("timeout 5 /usr/bin/ssh a stop && start", None),
        ] {
            assert_eq!(first(command, |word| word == "false"), operator, "{command}");
        }
    }
}
