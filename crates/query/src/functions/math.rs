//! Functions that apply to each float sample independently.

use super::number::{go_max, go_min};

/// A function of a sample's value and up to two further arguments, such as the limits of `clamp`.
/// An omitted argument is 1. The function returns `None` to drop the sample.
pub(crate) type MathFunction = fn(f64, [f64; 2]) -> Option<f64>;

/// Looks up a function by its PromQL name.
pub(crate) fn from_name(name: &str) -> Option<MathFunction> {
    Some(match name {
        "abs" => |value, _| Some(value.abs()),
        "acos" => |value, _| Some(value.acos()),
        "acosh" => |value, _| Some(value.acosh()),
        "asin" => |value, _| Some(value.asin()),
        "asinh" => |value, _| Some(value.asinh()),
        "atan" => |value, _| Some(value.atan()),
        "atanh" => |value, _| Some(value.atanh()),
        "ceil" => |value, _| Some(value.ceil()),
        "clamp" => |value, [min, max]| {
            if max < min { None } else { Some(go_max(min, go_min(max, value))) }
        },
        "clamp_max" => |value, [max, _]| Some(go_min(max, value)),
        "clamp_min" => |value, [min, _]| Some(go_max(min, value)),
        "cos" => |value, _| Some(value.cos()),
        "cosh" => |value, _| Some(value.cosh()),
        "deg" => |value, _| Some(value * 180.0 / std::f64::consts::PI),
        "exp" => |value, _| Some(value.exp()),
        "floor" => |value, _| Some(value.floor()),
        "ln" => |value, _| Some(value.ln()),
        "log10" => |value, _| Some(value.log10()),
        "log2" => |value, _| Some(value.log2()),
        "rad" => |value, _| Some(value * std::f64::consts::PI / 180.0),
        "round" => |value, [nearest, _]| {
            // Rounds to a multiple of `nearest`. Dividing by the inverse has less rounding error
            // than multiplying by `nearest`.
            let inverse = 1.0 / nearest;
            Some((value * inverse + 0.5).floor() / inverse)
        },
        "sgn" => |value, _| Some(if value == 0.0 { value } else { value.signum() }),
        "sin" => |value, _| Some(value.sin()),
        "sinh" => |value, _| Some(value.sinh()),
        "sqrt" => |value, _| Some(value.sqrt()),
        "tan" => |value, _| Some(value.tan()),
        "tanh" => |value, _| Some(value.tanh()),
        _ => return None,
    })
}
