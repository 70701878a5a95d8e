//! Connects the Prometheus message types in `proto` to version 2 of the `protobuf` crate.

pub(crate) use crate::shared::proto::plain::{Child, ChildView, TypeField, metric_type};
pub(crate) use protobuf::{
    ProtobufError as Error, RepeatedField as List, UnknownFields as SpecialFields,
};

/// Implements the traits of the `protobuf` crate for the message `$name`.
///
/// The macro is expanded in the `proto` module, where `wire` and `Empty` are in scope. Only version
/// 0.14 uses `$fields`.
macro_rules! runtime_traits {
    ($name:ident $fields:tt) => {
        impl protobuf::Clear for $name {
            fn clear(&mut self) {
                *self = Self::default();
            }
        }

        impl protobuf::Message for $name {
            /// Panics, as for any message that was generated without reflection.
            fn descriptor(&self) -> &'static protobuf::reflect::MessageDescriptor {
                Self::descriptor_static()
            }

            fn is_initialized(&self) -> bool {
                true
            }

            fn merge_from(
                &mut self,
                input: &mut protobuf::CodedInputStream,
            ) -> protobuf::ProtobufResult<()> {
                Ok(wire::merge_from(self, input)?)
            }

            fn write_to_with_cached_sizes(
                &self,
                output: &mut protobuf::CodedOutputStream,
            ) -> protobuf::ProtobufResult<()> {
                output.write_raw_bytes(&wire::encode(self))
            }

            fn compute_size(&self) -> u32 {
                wire::encode(self).len() as u32
            }

            fn get_cached_size(&self) -> u32 {
                self.compute_size()
            }

            fn get_unknown_fields(&self) -> &protobuf::UnknownFields {
                &self.special_fields
            }

            fn mut_unknown_fields(&mut self) -> &mut protobuf::UnknownFields {
                &mut self.special_fields
            }

            fn as_any(&self) -> &dyn std::any::Any {
                self
            }

            fn new() -> Self {
                Self::default()
            }

            fn default_instance() -> &'static Self {
                <Self as Empty>::empty()
            }
        }
    };
}
pub(crate) use runtime_traits;

impl protobuf::ProtobufEnum for TypeField {
    fn value(&self) -> i32 {
        *self as i32
    }

    fn from_i32(number: i32) -> Option<Self> {
        Self::from_number(number)
    }

    fn values() -> &'static [Self] {
        Self::ALL
    }
}
