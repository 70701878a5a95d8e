//! Macros that declare protobuf messages and their accessors.
//!
//! A number or string field `x` has the getters of both versions of the `prometheus` crate: `get_x`
//! from 0.13 and `x` from 0.14. A macro cannot build identifiers, so the caller passes the name of
//! each accessor.

/// Declares a message. Each field is written as `NUMBER name: Type,`.
macro_rules! message {
    ($(#[$doc:meta])* $name:ident { $($number:literal $field:ident: $type:ty,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Debug, Default, PartialEq)]
        pub struct $name {
            $(
                #[doc = concat!("Field ", $number, " of the message.")]
                pub $field: $type,
            )*
            #[doc(hidden)]
            pub special_fields: SpecialFields,
        }

        impl $name {
            /// Creates an empty message.
            pub fn new() -> Self {
                Self::default()
            }
        }

        impl Empty for $name {
            fn empty() -> &'static Self {
                static EMPTY: std::sync::LazyLock<$name> = std::sync::LazyLock::new($name::new);
                &EMPTY
            }
        }

        #[cfg(feature = "protobuf")]
        impl wire::Message for $name {
            fn write_fields(&self, out: &mut Vec<u8>) {
                $(wire::Field::write(&self.$field, $number, out);)*
            }

            fn read_field(&mut self, number: u64, raw: wire::RawValue<'_>) -> Option<()> {
                match number {
                    $($number => wire::Field::read(&mut self.$field, raw),)*
                    _ => Some(()),
                }
            }
        }

        #[cfg(feature = "protobuf")]
        crate::runtime::runtime_traits!($name { $($field)* });
    };
}

/// Defines the accessors that `number_accessors!` and `text_accessors!` share.
macro_rules! optional_accessors {
    ($field:ident: $type:ty, $set:ident $has:ident $clear:ident) => {
        /// Sets the field.
        pub fn $set(&mut self, v: $type) {
            self.$field = Some(v);
        }

        /// Returns whether the field is set.
        pub fn $has(&self) -> bool {
            self.$field.is_some()
        }

        /// Removes the field.
        pub fn $clear(&mut self) {
            self.$field = None;
        }
    };
}

/// Defines the accessors of an optional number.
macro_rules! number_accessors {
    ($field:ident: $type:ty, $get:ident $set:ident $has:ident $clear:ident) => {
        optional_accessors!($field: $type, $set $has $clear);

        /// Returns the field, or zero if it is unset.
        pub fn $field(&self) -> $type {
            self.$field.unwrap_or_default()
        }

        /// Returns the field, or zero if it is unset.
        pub fn $get(&self) -> $type {
            self.$field()
        }
    };
}

/// Defines the accessors of an optional string.
macro_rules! text_accessors {
    ($field:ident, $get:ident $set:ident $has:ident $clear:ident $edit:ident $take:ident) => {
        optional_accessors!($field: String, $set $has $clear);

        /// Returns the field, or an empty string if it is unset.
        pub fn $field(&self) -> &str {
            self.$field.as_deref().unwrap_or_default()
        }

        /// Returns the field, or an empty string if it is unset.
        pub fn $get(&self) -> &str {
            self.$field()
        }

        /// Returns the field for editing, and creates it if necessary.
        pub fn $edit(&mut self) -> &mut String {
            self.$field.get_or_insert_default()
        }

        /// Removes and returns the field.
        pub fn $take(&mut self) -> String {
            self.$field.take().unwrap_or_default()
        }
    };
}

/// Defines the accessors of an optional nested message.
macro_rules! child_accessors {
    ($field:ident: $type:ty, $get:ident $set:ident $has:ident $clear:ident $edit:ident $take:ident) => {
        /// Returns the field, or an empty message if it is unset.
        pub fn $get(&self) -> &ChildView<$type> {
            &self.$field
        }

        /// Sets the field.
        pub fn $set(&mut self, v: $type) {
            self.$field.0 = Some(Box::new(v));
        }

        /// Returns whether the field is set.
        pub fn $has(&self) -> bool {
            self.$field.0.is_some()
        }

        /// Removes the field.
        pub fn $clear(&mut self) {
            self.$field.0 = None;
        }

        /// Returns the field for editing, and creates it if necessary.
        pub fn $edit(&mut self) -> &mut $type {
            self.$field.0.get_or_insert_default()
        }

        /// Removes and returns the field.
        pub fn $take(&mut self) -> $type {
            *self.$field.0.take().unwrap_or_default()
        }
    };
}

/// Defines the accessors of a repeated field.
macro_rules! list_accessors {
    ($field:ident: $type:ty, $get:ident $set:ident $clear:ident $edit:ident $take:ident) => {
        /// Returns the list.
        pub fn $get(&self) -> &[$type] {
            &self.$field
        }

        /// Replaces the list.
        pub fn $set(&mut self, v: List<$type>) {
            self.$field = v;
        }

        /// Empties the list.
        pub fn $clear(&mut self) {
            self.$field = List::new();
        }

        /// Returns the list for editing.
        pub fn $edit(&mut self) -> &mut List<$type> {
            &mut self.$field
        }

        /// Returns the list and leaves an empty one.
        pub fn $take(&mut self) -> List<$type> {
            std::mem::take(&mut self.$field)
        }
    };
}
