//! An index of persy, with a transaction for each write. A commit syncs by default.

use harness_engines::{Result, serve, sync_folders};
use persy::{ByteVec, Config, Persy, ValueMode};

const INDEX: &str = "store";

fn main() -> Result<()> {
    let db = Persy::open_or_create_with("store.db", Config::new(), |db| {
        let mut tx = db.begin()?;
        tx.create_index::<String, ByteVec>(INDEX, ValueMode::Replace)?;
        Ok(tx.prepare()?.commit()?)
    })?;
    sync_folders(&["."])?;
    serve(
        |key| Ok(db.one::<String, ByteVec>(INDEX, &key.to_owned())?.map(|value| value.to_vec())),
        |key, value| {
            let mut tx = db.begin()?;
            tx.put(INDEX, key.to_owned(), ByteVec::from(value.to_vec()))?;
            Ok(tx.prepare()?.commit()?)
        },
    )
}
