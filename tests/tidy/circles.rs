//! No source file of a crate depends on itself through other files.
//!
//! A file depends on the file that defines an item which it imports or names by a path. Re-exports are followed to that
//! file. A `mod` line, a `pub use` of an item that the file does not use itself, and test code are no dependencies. Calls
//! of methods are not seen, since that takes types. Between crates, Cargo forbids circles.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet, VecDeque};

use super::{Source, report, sources};

/// Imports are followed this many times. The limit ends loops such as `use regex::regex`.
const MAX_HOPS: usize = 6;
const DEFINES: [&str; 8] = ["fn", "struct", "enum", "union", "type", "trait", "const", "static"];

type Path<'a> = Vec<&'a str>;
/// For each file, the files that it depends on, each with one item as an example.
type Graph<'a> = BTreeMap<&'a str, BTreeMap<&'a str, &'a str>>;

#[derive(Default)]
struct Module<'a> {
    file: &'a str,
    defined: HashSet<&'a str>,
    /// What its `use` lines bring into scope, by name; globs are under `*`.
    imports: HashMap<&'a str, Vec<Path<'a>>>,
    /// The paths of its private `use` lines. These count although the code may not name them, as with traits.
    imported: Vec<Path<'a>>,
    /// The paths in the rest of its code, including single names.
    named: BTreeSet<Path<'a>>,
}

/// The modules of all crates. The path of each begins with the folder of its crate's sources.
#[derive(Default)]
struct Modules<'a>(HashMap<Path<'a>, Module<'a>>);

enum Target<'a> {
    Module,
    Item { file: &'a str, name: &'a str },
}

impl Target<'_> {
    fn is_module(&self) -> bool {
        matches!(self, Target::Module)
    }
}

fn is_name(token: &str) -> bool {
    token.starts_with(|letter: char| letter.is_alphabetic() || letter == '_')
}

/// The words, `::`, `..` and single signs of a file's code outside tests.
fn tokens(source: &Source) -> Vec<&str> {
    let mut tokens = Vec::new();
    for (_, line) in source.lines(false) {
        let mut rest = line.trim_start();
        while let Some(first) = rest.chars().next() {
            let word = rest.find(|letter: char| !letter.is_alphanumeric() && letter != '_');
            let length = match word.unwrap_or(rest.len()) {
                0 if rest.starts_with("::") || rest.starts_with("..") => 2,
                0 => first.len_utf8(),
                word => word,
            };
            tokens.push(&rest[..length]);
            rest = rest[length..].trim_start();
        }
    }
    tokens
}

/// Adds the names that the tree of a `use` brings into scope, with their paths. Returns the tokens after the tree.
fn use_tree<'a, 't>(
    mut tokens: &'t [&'a str],
    mut path: Path<'a>,
    found: &mut Vec<(&'a str, Path<'a>)>,
) -> &'t [&'a str] {
    loop {
        match tokens {
            ["{", rest @ ..] => {
                tokens = rest;
                while tokens[0] != "}" {
                    tokens = use_tree(tokens, path.clone(), found);
                    tokens = tokens.strip_prefix(&[","]).unwrap_or(tokens);
                }
                return &tokens[1..];
            }
            ["::", rest @ ..] => tokens = rest,
            [name, "::", rest @ ..] => {
                path.push(name);
                tokens = rest;
            }
            [name, rest @ ..] => {
                if !["self", "*"].contains(name) {
                    path.push(name);
                }
                let (name, rest) = match rest {
                    ["as", alias, rest @ ..] => (*alias, rest),
                    _ if *name == "self" => (path[path.len() - 1], rest),
                    _ => (*name, rest),
                };
                found.push((name, path));
                return rest;
            }
            [] => return tokens,
        }
    }
}

/// The names of the variants of all enums in a file.
fn variants<'a>(tokens: &[&'a str]) -> HashSet<&'a str> {
    let mut variants = HashSet::new();
    for start in (0..tokens.len()).filter(|at| tokens[*at] == "enum") {
        let mut depth = 0;
        for pair in tokens[start..].windows(2).skip_while(|pair| pair[0] != "{") {
            depth +=
                i32::from(["{", "(", "["].contains(&pair[0])) - i32::from(["}", ")", "]"].contains(&pair[0]));
            match depth {
                0 => break,
                1 if ["{", ",", "]"].contains(&pair[0]) => variants.extend([pair[1]]),
                _ => {}
            }
        }
    }
    variants
}

impl<'a> Modules<'a> {
    /// Adds a file of a library, and the modules written inside it.
    fn read(&mut self, source: &'a Source) {
        let file = source.path.as_str();
        let Some(root) = file.find("src/").filter(|_| !file.ends_with("src/main.rs")) else { return };
        let (root, inside) = file.trim_end_matches(".rs").split_at(root + "src/".len());
        let mut path: Path = [root].into_iter().chain(inside.split('/')).collect();
        path.pop_if(|name| ["mod", "lib"].contains(name));

        let tokens = tokens(source);
        let variants = variants(&tokens);
        let token = |at: usize| tokens.get(at).copied().unwrap_or("");
        // For each open brace, whether it is that of a module.
        let mut braces: Vec<bool> = Vec::new();
        let mut module = self.open(&path, file);
        let mut at = 0;
        while at < tokens.len() {
            let (before, first) = (token(at.wrapping_sub(1)), tokens[at]);
            at += 1;
            match first {
                "mod" if token(at + 1) == "{" => {
                    path.push(token(at));
                    braces.push(true);
                    module = self.open(&path, file);
                    at += 2;
                }
                "{" => braces.push(false),
                "}" => {
                    let ends_module = braces.pop() == Some(true);
                    if ends_module {
                        path.pop();
                        module = self.open(&path, file);
                    }
                }
                "use" if token(at) != "<" => {
                    let mut found = Vec::new();
                    at = tokens.len() - use_tree(&tokens[at..], Vec::new(), &mut found).len();
                    for (name, path) in found {
                        if !["pub", ")"].contains(&before) {
                            module.imported.push(path.clone());
                        }
                        module.imports.entry(name).or_default().push(path);
                    }
                }
                // The `static` of `&'static` defines nothing, and what is defined within braces has no path.
                _ if DEFINES.contains(&first)
                    && before != "'"
                    && !DEFINES.contains(&token(at))
                    && is_name(token(at)) =>
                {
                    if braces.last() != Some(&false) {
                        module.defined.insert(token(at));
                    }
                    at += 1;
                }
                _ if is_name(first) && ![".", "::", "mod", "let"].contains(&before) => {
                    let mut named = vec![first];
                    while token(at) == "::" && is_name(token(at + 1)) {
                        named.push(token(at + 1));
                        at += 2;
                    }
                    let is_variant = variants.contains(first) && ["{", ",", "]"].contains(&before);
                    if named.len() > 1 || !(token(at) == ":" || is_variant) {
                        module.named.insert(named);
                    }
                }
                _ => {}
            }
        }
    }

    fn open(&mut self, path: &[&'a str], file: &'a str) -> &mut Module<'a> {
        self.0.entry(path.to_vec()).or_insert_with(|| Module { file, ..Module::default() })
    }

    /// What `path` means in the module `from`. That is nothing if it leads out of the crate, and several things if the
    /// name is both a module and a function, or is imported under several `cfg`s.
    fn resolve(&self, from: &[&'a str], path: &[&'a str], hops: usize) -> Vec<Target<'a>> {
        let [name, rest @ ..] = path else { return vec![Target::Module] };
        let Some(module) = self.0.get(from).filter(|_| hops < MAX_HOPS) else { return Vec::new() };
        let child = match *name {
            "crate" => from[..1].to_vec(),
            "super" => from[..from.len() - 1].to_vec(),
            "self" => from.to_vec(),
            _ => [from, &[*name]].concat(),
        };
        let mut found = Vec::new();
        if self.0.contains_key(&child) {
            found = self.resolve(&child, rest, hops);
            if !rest.is_empty() {
                return found;
            }
        }
        if module.defined.contains(name) {
            found.push(Target::Item { file: module.file, name });
        }
        let imports = |name: &str| module.imports.get(name).into_iter().flatten();
        for import in imports(name) {
            found.extend(self.resolve(from, &[import.as_slice(), rest].concat(), hops + 1));
        }
        if found.iter().all(Target::is_module) && imports(name).next().is_none() {
            for glob in imports("*") {
                found.extend(self.resolve(from, &[glob.as_slice(), path].concat(), hops + 1));
            }
        }
        found
    }

    fn graph(&self) -> Graph<'a> {
        let mut graph = Graph::new();
        for (path, module) in &self.0 {
            let targets = |named: &Path<'a>| self.resolve(path, named, 0);
            // A function that shares its name with a module counts only where it is called.
            let imported =
                module.imported.iter().map(targets).filter(|all| !all.iter().any(Target::is_module));
            for target in imported.chain(module.named.iter().map(targets)).flatten() {
                if let Target::Item { file, name } = target
                    && file != module.file
                {
                    let example = graph.entry(module.file).or_default().entry(file).or_insert(name);
                    *example = name.min(example);
                }
            }
        }
        graph
    }
}

/// The shortest way from `start` back to it: the files in order, `start` first.
fn circle_through<'a>(graph: &Graph<'a>, start: &'a str) -> Option<Vec<&'a str>> {
    let mut seen = HashSet::new();
    let mut ways = VecDeque::from([vec![start]]);
    while let Some(way) = ways.pop_front() {
        for next in graph.get(way[way.len() - 1]).into_iter().flat_map(BTreeMap::keys) {
            if *next == start {
                return Some(way);
            }
            if seen.insert(*next) {
                ways.push_back([way.as_slice(), &[*next]].concat());
            }
        }
    }
    None
}

/// Enough circles to name every file that lies on one.
fn circles(sources: &[Source]) -> Vec<String> {
    let mut modules = Modules::default();
    sources.iter().for_each(|source| modules.read(source));
    let graph = modules.graph();
    let (mut circles, mut named) = (Vec::new(), HashSet::new());
    for start in graph.keys().copied() {
        let Some(files) = circle_through(&graph, start).filter(|_| !named.contains(start)) else { continue };
        let steps = files.iter().zip(files.iter().cycle().skip(1));
        let steps = steps.map(|(from, to)| format!("{} of {to}", graph[from][to]));
        circles.push(format!("{start} uses {}", steps.collect::<Vec<_>>().join(", which uses ")));
        named.extend(files);
    }
    circles
}

#[test]
fn no_file_depends_on_itself_through_others() {
    let found = circles(&sources());
    report("imports have no circles; move what both sides need to a file below them:", found);
}

/// The circles of a small crate in which `a.rs` uses `B` of `b/inner.rs`, and that file has `code`.
fn circles_with(code: &str) -> Vec<String> {
    let inner = format!("pub struct B;\n{code}");
    let files = [
        ("src/lib.rs", "mod a; mod b; mod c; pub use a::{A, make as create}; pub use c::*;"),
        ("src/a.rs", "use crate::b::B; pub struct A(B); pub fn make() {} pub trait Show {}"),
        ("src/b/mod.rs", "mod inner; pub use self::inner::B; pub(crate) use crate::a::A as Other;"),
        ("src/b/inner.rs", inner.as_str()),
        ("src/c.rs", "pub fn c() -> &'static crate::A { crate::create() }"),
        // Another crate with the same names.
        ("crates/x/src/lib.rs", "mod a; mod b;"),
        ("crates/x/src/a.rs", "pub struct A;"),
        ("crates/x/src/b.rs", "use crate::a::A; pub struct B(A);"),
    ];
    circles(&files.map(|(path, text)| Source::parse(path, text)))
}

#[test]
fn a_circle_is_found_however_it_is_written() {
    let direct = |item: &str| [format!("src/a.rs uses B of src/b/inner.rs, which uses {item} of src/a.rs")];
    for (code, item) in [
        ("use crate::a::A;", "A"),
        ("use crate::{a::{self, Show as _}};", "Show"),
        ("use super::Other;", "A"),
        ("use crate::a; fn f() { a::make() }", "make"),
        ("use crate::a::{self as first}; fn f() { first::A::new() }", "A"),
        ("use crate::a::*; fn f(a: &'static A) {}", "A"),
        ("pub use crate::A; fn f(a: A) {}", "A"),
        ("fn f() { super::super::create() }", "make"),
        ("fn f() { println!(\"{}\", crate::a::make()) }", "make"),
        ("mod deep { use super::super::Other; }", "A"),
        ("mod deep { fn f() {} } use super::Other;", "A"),
    ] {
        assert_eq!(circles_with(code), direct(item), "{code}");
    }
    assert_eq!(
        circles_with("fn f() { crate::c() }"),
        ["src/a.rs uses B of src/b/inner.rs, which uses c of src/c.rs, which uses A of src/a.rs"]
    );
}

#[test]
fn what_is_no_dependency_closes_no_circle() {
    for code in [
        "",
        "pub use crate::a::A;",
        "pub use crate::a::A; enum Letter { A, B }",
        "pub use crate::a::make; fn f(make: u8, x: X) { x.make() }",
        "use crate::a;",
        "use other::a::A; use regex::regex; fn f() { regex::new(A) }",
        "// crate::a::A\nconst TEXT: &str = \"crate::a::A\";",
        "#[cfg(test)]\nmod tests {\n    use crate::a::A;\n}",
    ] {
        assert_eq!(circles_with(code), [""; 0], "{code}");
    }
}
