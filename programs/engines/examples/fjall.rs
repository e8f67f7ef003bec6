//! fjall, with `persist(SyncAll)` after each write.

use fjall::{Database, KeyspaceCreateOptions, PersistMode};
use harness_engines::{Result, serve, sync_folders};

fn main() -> Result<()> {
    let db = Database::builder("store").open()?;
    let keyspace = db.keyspace("store", KeyspaceCreateOptions::default)?;
    db.persist(PersistMode::SyncAll)?;
    sync_folders(&["store", "."])?;
    serve(
        |key| Ok(keyspace.get(key)?.map(|value| value.to_vec())),
        |key, value| {
            keyspace.insert(key, value)?;
            Ok(db.persist(PersistMode::SyncAll)?)
        },
    )
}
