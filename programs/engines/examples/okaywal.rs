//! A map in memory behind okaywal. An entry has two chunks, a key and its value, and a checkpoint saves the map.
//!
//! The argument says what recovery does with an entry that it cannot read: `skip` it, or `fail` as the crate's
//! example does.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::sync::{Arc, Mutex, MutexGuard};

use harness_engines::{Result, serve, sync_folders};
use okaywal::{Configuration, Entry, EntryId, LogManager, SegmentReader, WriteAheadLog};

type Map = BTreeMap<String, String>;

#[derive(Clone, Debug)]
struct Store {
    map: Arc<Mutex<Map>>,
    skips: bool,
}

impl Store {
    fn map(&self) -> MutexGuard<'_, Map> {
        self.map.lock().expect("no thread panics with the map")
    }

    fn insert(&self, key: &[u8], value: &[u8]) {
        self.map().insert(String::from_utf8_lossy(key).into(), String::from_utf8_lossy(value).into());
    }
}

impl LogManager for Store {
    fn recover(&mut self, entry: &mut Entry<'_>) -> io::Result<()> {
        match entry.read_all_chunks() {
            Ok(chunks) => {
                if let Some([key, value]) = chunks.as_deref() {
                    self.insert(key, value);
                }
            }
            Err(error) if self.skips => eprintln!("skipping an entry: {error}"),
            Err(error) => return Err(error),
        }
        Ok(())
    }

    fn checkpoint_to(&mut self, _: EntryId, _: &mut SegmentReader, _: &WriteAheadLog) -> io::Result<()> {
        let bytes = serde_json::to_vec(&*self.map())?;
        let mut file = File::create("map.new")?;
        file.write_all(&bytes)?;
        file.sync_all()?;
        fs::rename("map.new", "map.json")?;
        sync_folders(&["."])
    }
}

fn main() -> Result<()> {
    let map =
        if fs::exists("map.json")? { serde_json::from_slice(&fs::read("map.json")?)? } else { Map::new() };
    let skips = std::env::args().nth(1).is_some_and(|word| word == "skip");
    let store = Store { map: Arc::new(Mutex::new(map)), skips };
    let small =
        Configuration::default_for("log").preallocate_bytes(32 << 10).checkpoint_after_bytes(16 << 10);
    let log = small.open(store.clone())?;
    sync_folders(&["log", "."])?;
    serve(
        |key| Ok(store.map().get(key).map(|value| value.clone().into_bytes())),
        |key, value| {
            let mut entry = log.begin_entry()?;
            entry.write_chunk(key.as_bytes())?;
            entry.write_chunk(value)?;
            // Before the commit, which can start a checkpoint that must have this value.
            store.insert(key.as_bytes(), value);
            entry.commit()?;
            Ok(())
        },
    )
}
