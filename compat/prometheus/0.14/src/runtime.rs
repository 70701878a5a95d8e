//! Connects the Prometheus message types in `proto` to version 3 of the `protobuf` crate.

use crate::proto::MetricType;

pub(crate) use protobuf::{Error, MessageField as Child, MessageField as ChildView, SpecialFields};
pub(crate) use std::vec::Vec as List;

/// The type of the field `MetricFamily::type_`.
pub(crate) type TypeField = protobuf::EnumOrUnknown<MetricType>;

pub(crate) fn metric_type(field: TypeField) -> MetricType {
    field.enum_value_or_default()
}

/// Implements `Display` and the traits of the `protobuf` crate for the message `$name`.
///
/// The macro is expanded in the `proto` module, where `wire` and `Empty` are in scope.
macro_rules! runtime_traits {
    ($name:ident { $($field:ident)* }) => {
        impl crate::text::Message for $name {
            fn print_fields(&self, printer: &mut crate::text::Printer<'_, '_>) -> std::fmt::Result {
                $(crate::text::Field::print(&self.$field, stringify!($field), printer)?;)*
                Ok(())
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                crate::text::display(self, f)
            }
        }

        impl protobuf::Message for $name {
            const NAME: &'static str = stringify!($name);

            fn is_initialized(&self) -> bool {
                true
            }

            fn merge_from(
                &mut self,
                input: &mut protobuf::CodedInputStream,
            ) -> protobuf::Result<()> {
                Ok(wire::merge_from(self, input)?)
            }

            fn write_to_with_cached_sizes(
                &self,
                output: &mut protobuf::CodedOutputStream,
            ) -> protobuf::Result<()> {
                output.write_raw_bytes(&wire::encode(self))
            }

            fn compute_size(&self) -> u64 {
                let size = wire::encode(self).len();
                self.special_fields.cached_size().set(size as u32);
                size as u64
            }

            fn special_fields(&self) -> &protobuf::SpecialFields {
                &self.special_fields
            }

            fn mut_special_fields(&mut self) -> &mut protobuf::SpecialFields {
                &mut self.special_fields
            }

            fn new() -> Self {
                Self::default()
            }

            fn default_instance() -> &'static Self {
                <Self as Empty>::empty()
            }
        }

        impl From<$name> for protobuf::MessageField<$name> {
            fn from(message: $name) -> Self {
                Self::some(message)
            }
        }
    };
}
pub(crate) use runtime_traits;

impl protobuf::Enum for MetricType {
    const NAME: &'static str = "MetricType";
    const VALUES: &'static [Self] = Self::ALL;

    fn value(&self) -> i32 {
        *self as i32
    }

    fn from_i32(number: i32) -> Option<Self> {
        Self::from_number(number)
    }

    fn from_str(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|variant| format!("{variant:?}") == name)
    }
}

impl From<MetricType> for Option<TypeField> {
    fn from(metric_type: MetricType) -> Self {
        Some(metric_type.into())
    }
}
