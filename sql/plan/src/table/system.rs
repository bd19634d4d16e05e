//! The system columns of a table's rows.
//!
//! | column | shows |
//! |---|---|
//! | `ctid` | the primary key or the hidden row id, with `xmin` (`types::tid`) |
//! | `xmin` | the transaction that wrote the row's version |
//! | `xmax`, `cmin`, `cmax` | 0: nobody has deleted a version that is seen, and commands have no numbers |
//! | `tableoid` | the table |

use sql_catalog::catalog::ROW_COUNTER_BITS;
use sql_catalog::ir::{CTID, TABLE_OID, XMIN};
use sql_types::types::{Datum, tid};
use sql_types::{Oid, Result};

use super::TableCodec;

/// The value of a system column, by its number, of the row under `key`. `writer`: see `XMIN`.
pub fn system_value(codec: &TableCodec, number: i16, key: &[u8], writer: u32) -> Result<Datum> {
    Ok(match number {
        TABLE_OID => Datum::Oid(codec.table.oid),
        XMIN => Datum::Oid(Oid(writer)),
        CTID if !codec.has_row_id() => {
            tid::of_key(codec.table.database, codec.table.oid, codec.key_suffix(key), writer)
        }
        CTID => tid::of_row_id(codec.row_id(key)? as u64 % (1 << ROW_COUNTER_BITS), writer),
        _ => Datum::Oid(Oid::NONE),
    })
}
