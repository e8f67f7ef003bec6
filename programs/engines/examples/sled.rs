//! sled, with `flush()` after each write.

use harness_engines::{Result, serve, sync_folders};

fn main() -> Result<()> {
    let db = sled::open("store")?;
    db.flush()?;
    sync_folders(&["store", "."])?;
    serve(
        |key| Ok(db.get(key)?.map(|value| value.to_vec())),
        |key, value| {
            db.insert(key, value)?;
            db.flush()?;
            Ok(())
        },
    )
}
