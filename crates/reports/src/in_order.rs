//! Lists that are used as maps, for rows that are shown in the order in which they first appear.

/// The first item that `is_it`. If there is none, `new` makes it, at the end of the list.
pub(crate) fn entry<T>(list: &mut Vec<T>, is_it: impl Fn(&T) -> bool, new: impl FnOnce() -> T) -> &mut T {
    let at = list.iter().position(is_it).unwrap_or_else(|| {
        list.push(new());
        list.len() - 1
    });
    &mut list[at]
}
