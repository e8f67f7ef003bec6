//! Tables whose keys are declared once: as fields of a struct, for decoding, and for the schema.

use serde_json::Value as Json;

use super::types::Type;
use super::{Field, Key, Section, table_schema};

/// A table, as [`keys!`](crate::keys) declares it.
pub trait Keys: Sized + 'static {
    /// Its name in messages; empty: the path of its key.
    const TITLE: &str;

    fn keys() -> &'static [Key];

    /// Reports each wrong value and takes the default in its place, so that the rest of a file can be validated too.
    /// `None`: a required key is absent or wrong.
    fn read_leniently(section: &Section<'_>) -> Option<Self>;

    /// `None` if any value is wrong.
    fn read(section: &Section<'_>) -> Option<Self> {
        section.sink().unless_wrong(|| Self::read_leniently(section))
    }

    /// Opens `field` as this table, and reports unknown keys.
    fn open<'a>(field: &Field<'a>) -> Option<Section<'a>> {
        field.section(if Self::TITLE.is_empty() { &field.path } else { Self::TITLE }, Self::keys())
    }

    fn schema() -> Json {
        table_schema(Self::keys(), &[])
    }

    /// The type of a key that holds this table.
    fn table() -> Type<Self> {
        Type::new(Self::schema, |field| Self::read(&Self::open(field)?))
    }
}

/// A field that takes a key's value: `T` if the key has a default or is required, otherwise `Option<T>`.
pub trait Holds<T>: Sized {
    fn hold(value: Option<T>) -> Option<Self>;
}

impl<T> Holds<T> for T {
    fn hold(value: Option<T>) -> Option<Self> {
        value
    }
}

impl<T> Holds<T> for Option<T> {
    fn hold(value: Option<T>) -> Option<Self> {
        Some(value)
    }
}

/// Declares a table as a struct that implements [`Keys`].
///
/// ```
/// use config::types::{text, truth, whole};
///
/// config::keys! {
///     struct Server in "[server]" {
///         /// the description of the key, for editors and the manual
///         "port" port: u16 = whole(1..=u16::MAX).or(80);
///         /// a key that may be absent
///         "keep-alive" keeps_alive: Option<bool> = truth();
///         /// a key without a field is only in the schema; the caller decodes it
///         "command" = text();
///     }
///     // Further fields, which begin as their `Default`.
///     derived {
///         argv: Vec<String>,
///     }
/// }
/// ```
///
/// A last line `..Other;` lets the table have the keys of `Other` too, which the caller reads.
#[macro_export]
macro_rules! keys {
    (
        $(#[$meta:meta])*
        $vis:vis struct $table:ident $(in $title:literal)? {
            $($(#[doc = $doc:literal])* $name:literal $($field:ident: $type:ty)? = $kind:expr;)*
            $(..$other:ty;)*
        }
        $(derived { $($(#[$derived_meta:meta])* $derived:ident: $derived_type:ty,)* })?
    ) => {
        $(#[$meta])*
        $vis struct $table {
            $($(#[doc = concat!("`", $name, "`")] pub $field: $type,)?)*
            $($($(#[$derived_meta])* pub $derived: $derived_type,)*)?
        }

        impl $crate::Keys for $table {
            const TITLE: &str = concat!($($title)?);

            fn keys() -> &'static [$crate::Key] {
                static KEYS: std::sync::LazyLock<Vec<$crate::Key>> = std::sync::LazyLock::new(|| {
                    let own = [$($kind.key($name, concat!($($doc),*), || $kind.schema())),*];
                    [&own[..], $(<$other as $crate::Keys>::keys()),*].concat()
                });
                &KEYS
            }

            fn read_leniently(_section: &$crate::Section<'_>) -> Option<Self> {
                // All are read first, so that each mistake is reported.
                $($(let $field = $kind.read(_section, $name);)?)*
                Some(Self {
                    $($($field: $crate::Holds::hold($field)?,)?)*
                    $($($derived: Default::default(),)*)?
                })
            }
        }
    };
}
