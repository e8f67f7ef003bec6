//! What an image adds to a run: `cargo bench --bench images -- BINARY`, where the binary is static, as the release archive's is.
//!
//! A very short run of the bundled store takes turns with the same run from a Compose file, whose image has only that binary.
//! It needs Compose and an engine.

use std::process::{Command, Stdio};
use std::time::Instant;

const ROUNDS: usize = 9;

const DOCKERFILE: &str = "FROM scratch\nCOPY harness /\nWORKDIR /data\nEXPOSE 80\nENV HARNESS_HOST=0.0.0.0\nENTRYPOINT [\"/harness\", \"node\", \"lww\"]\n";
const COMPOSE: &str = "services:
  a: { build: ., command: '--id a --port 80 --peers http://b:80,http://c:80' }
  b: { build: ., command: '--id b --port 80 --peers http://a:80,http://c:80' }
  c: { build: ., command: '--id c --port 80 --peers http://a:80,http://b:80' }
";

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let binary = std::env::args()
        .skip(1)
        .find(|argument| !argument.starts_with("--"))
        .ok_or("name a static binary")?;
    let (binary, folder) = (std::path::absolute(binary)?, tempfile::tempdir()?);
    let project = folder.path().join("project");
    std::fs::create_dir(&project)?;
    std::fs::copy(&binary, project.join("harness"))?;
    std::fs::write(project.join("Dockerfile"), DOCKERFILE)?;
    std::fs::write(project.join("compose.yaml"), COMPOSE)?;

    let run = |more: &[&str]| {
        let mut command = Command::new(&binary);
        command
            .args(["run", "outage", "--quiet", "--unset", "fault", "--set", "load.duration=500ms"])
            .args(more);
        command.args(["--set", "checks={ convergence = 'required' }"]).stdout(Stdio::null());
        let began = Instant::now();
        let status = command.current_dir(&project).env("XDG_CACHE_HOME", folder.path()).status()?;
        assert!(status.success(), "the run with {more:?} ended with {status}");
        std::io::Result::Ok(began.elapsed().as_secs_f64())
    };
    let ways: [&[&str]; 2] = [&[], &["--compose", "compose.yaml"]];
    let first = run(ways[1])?;
    let mut seconds = [Vec::new(), Vec::new()];
    for _ in 0..ROUNDS {
        for (way, seconds) in ways.iter().zip(&mut seconds) {
            seconds.push(run(way)?);
        }
    }
    let [plain, again] = seconds.map(|mut seconds| {
        seconds.sort_by(f64::total_cmp);
        seconds[ROUNDS / 2]
    });
    println!(
        "plain {plain:.2} s; from Compose {again:.2} s, {:.2} times that; the first time {first:.1} s",
        again / plain
    );
    Ok(())
}
