//! `harness grade DIR --rubric FILE`: grades the submissions of a class.

use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::{Args, ValueEnum};

mod gradebook;
mod progress;

use progress::Progress;

use super::exit::{Exit, broken, failed, usage};
use super::isolation::{ACCEPT, interrupt};
use super::names::{self, Notes};
use super::overrides::show_errors;
use super::run::{print_exactly, prints_to_log};
use super::{EXIT_INTERRUPTED, EXIT_INVALID, EXIT_UNKNOWN, EXIT_USAGE, EXIT_VALID};
use cluster::sandbox::{self, IN_FORCE, Isolation};
use config::built_in;
use grade::class::{self, GradeError, Grading};
use grade::discover::{self, DiscoverError, Download, Submission};
use grade::journal::{JOURNAL, Journal, KnownResults};
use grade::mutants::{self, Mutant};
use grade::outputs;
use grade::outputs::names::{GRADEBOOK, RUBRIC, SUBMISSIONS};
use grade::prepare::BuildIsolation;
use grade::reference::{self, Outcome};
use grade::roster::Roster;
use grade::rubric::RubricItem;
use grade::score::{ClassScore, SubmissionScore};
use grade::{ClassPart, Rubric, parse};
use grade::{decisions, merge};
use output::file;
use reports::document::{Doc, gap, line, paragraphs};
use reports::progress::ProgressMode;
use reports::style::{Style, clean, one_line};
use runner::{self, host, own_network};
use workload::title;

/// Grade a class: every submission against a rubric
#[derive(Args, Clone, Debug)]
pub struct GradeArgs {
    /// The class: a folder, a download from Canvas, Moodle, Blackboard or Gradescope, or a file that lists submissions; with --merge: output folders
    #[arg(required_unless_present_any = ["references", "mutate"], value_name = "DIR")]
    pub from: Vec<PathBuf>,
    /// The rubric: a file, the folder of an assignment, a name from `harness list --all`, or - for standard input
    #[arg(long, value_name = "FILE")]
    pub rubric: PathBuf,
    /// Test the rubric: grade its reference solutions, or those named, and compare their points with those expected
    #[arg(long, value_name = "NAME", num_args = 0.., conflicts_with_all = ["from", "merge", "partition"])]
    pub references: Option<Vec<String>>,
    /// Test the rubric: grade small changes of this right solution in Python, a file or a folder, and list those that cost nothing
    #[arg(long, value_name = "SOLUTION", conflicts_with_all = ["from", "merge", "partition", "references", "roster", "format"])]
    pub mutate: Option<PathBuf>,
    /// With --mutate: draw this many changes [default: all]
    #[arg(long, value_name = "N", requires = "mutate", value_parser = clap::value_parser!(u16).range(1..))]
    pub mutants: Option<u16>,
    /// A gradebook's CSV file, as Canvas, Moodle or Gradescope export it; OUT/gradebook.csv is the same with the points
    #[arg(long, value_name = "FILE", conflicts_with_all = ["references", "partition"])]
    pub roster: Option<PathBuf>,
    /// The folder for grades, feedback and runs [default: results/grade-NAME]
    #[arg(long, value_name = "DIR")]
    pub out: Option<PathBuf>,
    /// The number of parallel runs [default: as many as the measured load allows]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=256))]
    pub jobs: Option<u16>,
    /// Stop after this time, as in 9m, and print the results so far; what is not run by then is marked for review
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration, conflicts_with = "merge")]
    pub time_limit: Option<Duration>,
    /// Grade only this part of the class, as in 3/8; --merge combines the parts
    #[arg(long, value_name = "K/N", value_parser = partition, conflicts_with = "merge")]
    pub partition: Option<(usize, usize)>,
    /// Combine the output folders of several --partition runs
    #[arg(long)]
    pub merge: bool,
    /// Start again; earlier results move to OUT/superseded
    #[arg(long, conflicts_with = "merge")]
    pub fresh: bool,
    /// What to print at the end
    #[arg(long, value_enum, default_value_t = Format::Table)]
    pub format: Format,
    /// full: end with exit code 4 unless the sandbox is complete; auto: accept the risk, as in a container with one submission
    #[arg(long, value_name = "MODE", value_parser = ["full", "auto"], default_value = "full")]
    pub isolation: String,
    /// The same as --isolation full
    #[arg(long, conflicts_with = "isolation")]
    pub require_isolation: bool,
    /// Do not show progress
    #[arg(long, short)]
    pub quiet: bool,
}

/// What to print at the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// A readable table
    Table,
    /// grades.csv
    Csv,
    /// grades.json
    Json,
    /// Gradescope's results.json, for a single submission
    Gradescope,
}

pub(super) fn partition(text: &str) -> Result<(usize, usize), String> {
    let parts = text.split_once('/').and_then(|(part, of)| Some((part.parse().ok()?, of.parse().ok()?)));
    parts
        .filter(|(part, of)| (1..=*of).contains(part))
        .ok_or_else(|| "expected a part such as 3/8".to_owned())
}

/// Runs `harness grade`. Exit codes: 0 if every check of every submission was decided, 3 if some need a review, 1 if a
/// reference has other points than expected.
pub fn main(args: &GradeArgs) -> Exit {
    let notes = Notes::unless(args.quiet);
    let args = &GradeArgs { rubric: names::rubric(&args.rubric, notes), ..args.clone() };
    let Ok((rubric, text)) = parse::read_with_text(&args.rubric).inspect_err(show_errors) else {
        return Ok(EXIT_USAGE);
    };
    // The user's own rubric may mean workloads of theirs that are missing.
    let built_in: Vec<&str> =
        rubric.items.iter().filter_map(|item| Some(built_in::instead_of(&item.workload)?.0)).collect();
    if args.rubric.exists() && !built_in.is_empty() && !args.quiet {
        eprintln!("note: using the built-in {}", config::list(&built_in, "and"));
    }
    let out = args.out.clone().unwrap_or_else(|| {
        let kind = match args {
            GradeArgs { references: Some(_), .. } => "references",
            GradeArgs { mutate: Some(_), .. } => "mutants",
            _ => "grade",
        };
        PathBuf::from("results").join(format!("{kind}-{}", title::file_name(&rubric.name)))
    });
    // The sentence may contain untrusted file names.
    grade_and_show(args, &rubric, text.as_deref(), &out)
        .map_err(|(code, why)| (code, one_line(&clean(&why), usize::MAX)))
}

fn grade_and_show(args: &GradeArgs, rubric: &Rubric, text: Option<&str>, out: &Path) -> Exit {
    let roster = args
        .roster
        .as_ref()
        .map(|roster| gradebook::begin(roster, &rubric.name, out))
        .transpose()
        .map_err(usage)?;
    let had_gradebook = out.join(GRADEBOOK).exists();
    let count = args.mutants.map(usize::from);
    let mutants = args.mutate.as_ref().map(|solution| mutants::of(solution, out, count, rubric.seed));
    let mutants = mutants.transpose().map_err(usage)?.unwrap_or_default();
    let done =
        if args.merge { merge(args, rubric, text, out) } else { grade(args, (rubric, text), &mutants, out) };
    if had_gradebook && roster.is_none() && !out.join(GRADEBOOK).exists() {
        eprintln!(
            "note: the points have changed, so {GRADEBOOK} was moved to superseded/; --roster writes a new one"
        );
    }
    let Some((class, known)) = done? else {
        eprintln!(
            "interrupted; the results so far are in {}, and the same command continues from there",
            out.display()
        );
        return Ok(EXIT_INTERRUPTED);
    };
    if args.mutate.is_some() {
        let place = line(format!("Each mutant is in {}", out.join(mutants::FOLDER).join("NAME").display()));
        print_exactly(&(outputs::mutants(&class, &mutants) + place).terminal(&Style::stdout()));
        let is_right =
            |scored: &SubmissionScore| scored.name == mutants::UNCHANGED && scored.has_all_points();
        return Ok(if class.submissions.iter().any(is_right) { EXIT_VALID } else { EXIT_INVALID });
    }
    let code = show(args, rubric, (&class, &known), out);
    let is_entered =
        roster.map_or(Ok(true), |roster| gradebook::write(&roster, &class, out)).map_err(not_written)?;
    Ok(if code == EXIT_VALID && !is_entered { EXIT_UNKNOWN } else { code })
}

type Done = Result<Option<(ClassScore, KnownResults)>, (u8, String)>;

fn not_written(error: io::Error) -> (u8, String) {
    if error.kind() == io::ErrorKind::AlreadyExists { usage(error) } else { broken(error) }
}

fn grade(
    args: &GradeArgs,
    (rubric, rubric_text): (&Rubric, Option<&str>),
    mutants: &[Mutant],
    out: &Path,
) -> Done {
    let began = Instant::now();
    let mut theirs = vec![args.rubric.clone()];
    theirs.extend(args.roster.clone());
    theirs.extend(rubric.items.iter().flat_map(RubricItem::files).cloned());
    let own = [&theirs[..], &[out.to_owned()]].concat();
    let (mut submissions, download) = match (&args.references, &args.mutate) {
        (Some(names), _) => (reference::submissions(rubric, names).map_err(usage)?, None),
        (_, Some(solution)) => {
            (mutants::write(solution, mutants, out, rubric.submission.max_size).map_err(not_written)?, None)
        }
        (None, None) => of_class(args, rubric, &own, out)?,
    };
    theirs.extend(args.from.iter().chain(&args.mutate).cloned());
    theirs.extend(rubric.references.iter().filter_map(|reference| reference.dir.clone()));
    if args.from.iter().any(|from| !from.is_dir()) && download.is_none() {
        theirs.extend(submissions.iter().flat_map(|one| &one.uploads).map(|upload| upload.path.clone()));
    }
    let (which, of) = args.partition.unwrap_or((1, 1));
    let names: Vec<String> = submissions.iter().map(|submission| submission.name.clone()).collect();
    if let Some((part, of)) = args.partition {
        submissions = submissions
            .into_iter()
            .enumerate()
            .filter(|(at, _)| at % of == part - 1)
            .map(|(_, one)| one)
            .collect();
    }
    let own_network = own_network::is_available()
        .map_err(|error| broken(format!("cannot test whether runs can have their own network: {error}")))?;
    // Builds are isolated accordingly. Each run tests this again.
    let isolation = sandbox::probe().map_err(broken)?;
    if isolation.root {
        return Err(broken(format!(
            "nodes and builds would be root of this machine, and could read all of root's files: {}; grade as another user",
            isolation.missing_namespaces()
        )));
    }
    // Each run would be in a user namespace, which the test above was not.
    if own_network && crate::cli::isolation::is_powerless_root()? {
        return Err(broken(
            "nodes would be root, as root without CAP_SYS_ADMIN, such as that of a container, cannot give them other users; grade as \
             another user",
        ));
    }
    if let Some(missing) = missing(&isolation, own_network) {
        if args.isolation == "full" {
            return Err(broken(format!("the sandbox is incomplete: {missing}; {ACCEPT}")));
        }
        eprintln!("warning: isolation is missing: {missing}");
    }
    let jail = BuildIsolation { isolation: &isolation, hidden: &[], own_network };
    grade::compose::check_machine(&rubric.submission, &jail).map_err(broken)?;
    std::fs::create_dir_all(out).map_err(|error| broken(format!("{}: {error}", out.display())))?;
    let jobs = jobs(args, rubric, own_network);
    let interrupt = interrupt()?;
    let harness = std::env::current_exe().map_err(broken)?;
    let progress = Progress::new(ProgressMode::choose(args.quiet), &submissions);
    let out = out.canonicalize().map_err(broken)?;
    let mut hidden = vec![out.clone()];
    hidden.extend(theirs.iter().filter_map(|path| path.canonicalize().ok()));
    let is_late = || args.time_limit.is_some_and(|limit| began.elapsed() > limit);
    let grading = Grading {
        rubric,
        rubric_text,
        submissions: &submissions,
        fresh: args.fresh,
        part: ClassPart { which, of, submissions: names },
        out: &out,
        jobs,
        by_load: args.jobs.is_none(),
        own_network,
        unchanged: args.mutate.is_some().then_some(mutants::UNCHANGED),
        build_isolation: BuildIsolation { isolation: &isolation, hidden: &hidden, own_network },
        isolation: &args.isolation,
        harness: &harness,
        host: &host::HostWatch::start(&out),
        stop: &|| interrupt.asked() || is_late(),
        tell: &|event| progress.tell(event),
    };
    let class = class::grade(&grading);
    drop(progress);
    let class = class.map_err(|error| match error {
        GradeError::Node(_)
        | GradeError::Decisions(_)
        | GradeError::Reference(..)
        | GradeError::OtherPart { .. } => usage(error),
        GradeError::Output(error) => not_written(error),
        error => broken(error),
    })?;
    let mut checks = class.0.submissions.iter().flat_map(|it| &it.items).flat_map(|item| &item.checks);
    if is_late() && !interrupt.asked() && checks.any(|check| check.missing > 0) {
        eprintln!("note: --time-limit has ended the grading; the same command continues from there");
    }
    Ok((!interrupt.asked()).then_some(class))
}

/// The submissions of the class, and the download that has their files. `own` are the paths of the grading itself.
fn of_class(
    args: &GradeArgs,
    rubric: &Rubric,
    own: &[PathBuf],
    out: &Path,
) -> Result<(Vec<Submission>, Option<Download>), (u8, String)> {
    let [from] = &args.from[..] else {
        return Err(usage(
            "one folder of submissions at a time (or --merge with the output folders of several gradings)",
        ));
    };
    if let (Ok(class), Ok(results)) = (from.canonicalize(), out.join(SUBMISSIONS).canonicalize())
        && class == results
    {
        let from = from.display();
        return Err(usage(format!(
            "the results would be written into the submissions in {from}: choose another --out"
        )));
    }
    let download = Download::unpack(from, out).map_err(failed)?;
    let submissions = match &download {
        Some(download) => download.submissions(&rubric.submission.requires),
        None => discover::discover(from, own),
    }
    .map_err(|error| match error {
        DiscoverError::Listed { .. } if Roster::read(from, &rubric.name).is_ok() => usage(format!(
            "{} is a gradebook; expected the folder or download with the submissions, and this file after --roster", from.display()
        )),
        error => usage(error),
    })?;
    Ok((submissions, download))
}

/// What the sandbox lacks, and what submissions can do for that.
fn missing(isolation: &Isolation, own_network: bool) -> Option<String> {
    let mut missing = vec![isolation.missing_namespaces()];
    let is_hidden = isolation.parts.get("mount").is_some_and(|state| state == IN_FORCE);
    // Landlock does not restrict chmod.
    let changed = if isolation.landlock { "change the modes of your files" } else { "change your files" };
    let can = [
        (!is_hidden, "read your files and other submissions"),
        (!isolation.files, changed),
        (!isolation.signals, "end your processes"),
    ];
    let can: Vec<&str> = can.into_iter().filter(|(can, _)| *can).map(|(_, what)| what).collect();
    if !can.is_empty() {
        missing.push(format!("nodes and builds can {}", can.join(", ")));
    }
    if !own_network {
        missing.push("runs and builds share the network of this machine".to_owned());
    }
    missing.retain(|what| !what.is_empty());
    (!missing.is_empty()).then(|| missing.join("; "))
}

/// The maximum number of parallel runs. It is 1 if they need the same ports and cannot have their own networks.
fn jobs(args: &GradeArgs, rubric: &Rubric, own_network: bool) -> usize {
    let jobs = args.jobs.map_or_else(runner::most_jobs, usize::from);
    let fixed = rubric.items.iter().any(|item| item.fixed_ports);
    if fixed && !own_network && jobs > 1 {
        eprintln!(
            "note: the workloads use fixed ports, and runs cannot have their own network here: running one after another"
        );
        return 1;
    }
    jobs
}

fn merge(args: &GradeArgs, rubric: &Rubric, rubric_text: Option<&str>, out: &Path) -> Done {
    let mut parts = Vec::new();
    for part in &args.from {
        parts.push((part.clone(), KnownResults::read(&part.join(JOURNAL)).map_err(usage)?));
    }
    let (names, known) = merge::merge(rubric, parts).map_err(usage)?;
    let known = KnownResults { decisions: decisions::read(out, rubric, &names).map_err(usage)?, ..known };
    if out.join(JOURNAL).metadata().is_ok_and(|journal| journal.len() > 0) {
        return Err(usage(format!("{} already contains grades: choose another --out", out.display())));
    }
    std::fs::create_dir_all(out).map_err(file::at(out)).map_err(broken)?;
    let mut files = outputs::names::reserve(out, &names, rubric_text).map_err(not_written)?;
    rubric_text.map_or(Ok(()), |text| files.write(Path::new(RUBRIC), text)).map_err(not_written)?;
    for (part, name) in args.from.iter().flat_map(|part| names.iter().map(move |name| (part, name))) {
        for runs in &outputs::names::folders_of(name)[1..] {
            files.claim(runs).map_err(not_written)?;
            merge::copy_runs(&part.join(runs), &out.join(runs)).map_err(broken)?;
        }
    }
    outputs::names::place_runs(&mut files, rubric, &names).map_err(not_written)?;
    Journal::create(out, known.records()).map_err(broken)?;
    let class = outputs::write_all(rubric, &names, &known, &mut files).map_err(not_written)?;
    Ok(Some((class, known)))
}

fn show(args: &GradeArgs, rubric: &Rubric, (class, known): (&ClassScore, &KnownResults), out: &Path) -> u8 {
    let text = match (args.format, &class.submissions[..]) {
        (Format::Table, _) => {
            let is_open =
                args.references.is_none() && class.submissions.iter().any(SubmissionScore::needs_review);
            let [review, decided] = [outputs::names::REVIEW, decisions::FILE].map(|name| out.join(name));
            let review = paragraphs(is_open.then(|| {
                format!(
                    "To decide a review, copy its row of {} to {}, fill in the points, and grade again.",
                    review.display(),
                    decided.display()
                )
            }));
            let table = match args.references {
                Some(_) => outputs::references(rubric, class),
                None => outputs::table(rubric, class, known),
            };
            let machine = paragraphs([outputs::machine(known), outputs::missing_isolation(known)]);
            (table + gap() + review + machine + written(out)).terminal(&Style::stdout())
        }
        (Format::Csv, _) if prints_to_log() => as_log(&outputs::csv(rubric, class)),
        (Format::Csv, _) => outputs::csv(rubric, class),
        (Format::Json, _) => outputs::json(rubric, class),
        (Format::Gradescope, [only]) => outputs::gradescope(rubric, only, known),
        (Format::Gradescope, _) => {
            eprintln!("error: --format gradescope prints one submission; gradescope/NAME.json has each");
            return EXIT_USAGE;
        }
    };
    print_exactly(&text);
    if args.format != Format::Table && !args.quiet {
        // Standard output is data.
        eprint!("{}", written(out).terminal(&Style::stdout()));
    }
    if args.references.is_some() {
        return match reference::compare(rubric, class).iter().map(|(.., outcome)| outcome).max() {
            Some(Outcome::AsExpected) => EXIT_VALID,
            Some(Outcome::TooFew | Outcome::TooMany) => EXIT_INVALID,
            Some(Outcome::Undecided) | None => EXIT_UNKNOWN,
        };
    }
    let open = class.submissions.iter().any(SubmissionScore::needs_review);
    if open { EXIT_UNKNOWN } else { EXIT_VALID }
}

/// Where the outputs are.
fn written(out: &Path) -> Doc {
    let [feedback, ..] = outputs::names::files_of("NAME");
    let files = [
        ("The points are in", Path::new("grades.csv")),
        ("The page of the class is", Path::new(outputs::names::PAGE)),
        ("Each student's feedback is in", feedback.as_path()),
    ];
    files.iter().map(|(what, file)| line(format!("{what} {}", out.join(file).display()))).collect()
}

/// Cleans the rows of a CSV file, and keeps their ends.
fn as_log(csv: &str) -> String {
    csv.split("\r\n").map(clean).collect::<Vec<_>>().join("\r\n")
}
