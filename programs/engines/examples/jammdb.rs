//! jammdb, with a transaction for each write. A commit always syncs.

use harness_engines::{Result, serve, sync_folders};

const BUCKET: &str = "store";

fn main() -> Result<()> {
    let db = jammdb::DB::open("store.db")?;
    let tx = db.tx(true)?;
    tx.get_or_create_bucket(BUCKET)?;
    tx.commit()?;
    sync_folders(&["."])?;
    serve(
        |key| Ok(db.tx(false)?.get_bucket(BUCKET)?.get_kv(key).map(|pair| pair.value().to_vec())),
        |key, value| {
            let tx = db.tx(true)?;
            tx.get_bucket(BUCKET)?.put(key.to_owned(), value.to_vec())?;
            Ok(tx.commit()?)
        },
    )
}
