//! The function table: [`Function::from_name`] gives each function's parameters and implementation.

mod boundary;
mod calendar;
mod histogram;
mod info;
pub(crate) mod label;
pub(crate) mod math;
pub(crate) mod number;
pub(crate) mod over_time;
pub(crate) mod range;
pub(crate) mod rate;
pub(crate) mod window;

use super::ast::{HistogramNeeds, Node, Position, Type};
use super::distribution::Distribution;
use super::error::{QueryError, Result};
use super::eval::Evaluator;
use super::select::SampleField;
use super::value::{Sample, StepSeries, Value, merge_duplicates};

/// The signature and implementation of a PromQL function.
#[derive(Clone, Copy, Debug)]
pub struct Function {
    /// The position of the function's name in the query.
    pub(crate) position: Position,
    parameters: &'static [Type],
    /// The number of required arguments.
    required: usize,
    /// Whether the last parameter can be repeated.
    is_variadic: bool,
    pub(crate) body: Body,
}

/// Every name that [`Function::from_name`] accepts.
const NAMES: &str = "abs absent absent_over_time acos acosh asin asinh atan atanh avg_over_time ceil changes clamp clamp_max clamp_min cos \
    cosh count_over_time day_of_month day_of_week day_of_year days_in_month deg delta deriv double_exponential_smoothing end exp \
    first_over_time floor histogram_avg histogram_count histogram_fraction histogram_quantile histogram_quantiles histogram_stddev \
    histogram_stdvar histogram_sum holt_winters hour idelta increase info integral irate label_join label_replace last_over_time ln log10 \
    log2 mad_over_time max_of max_over_time min_of min_over_time minute month pi predict_linear present_over_time quantile_over_time rad \
    range rate resets round scalar sgn sin sinh sort sort_by_label sort_by_label_desc sort_desc sqrt start start_timestamp \
    stddev_over_time stdvar_over_time step sum_over_time tan tanh time timestamp ts_of_first_over_time ts_of_last_over_time \
    ts_of_max_over_time ts_of_min_over_time vector year";

/// The functions that require the experimental dialect. Other functions that are experimental in
/// Prometheus are always allowed.
const EXPERIMENTAL_NAMES: &str =
    "end histogram_quantiles info integral max_of min_of range start start_timestamp step";

/// The implementation of a function that receives its arguments as unevaluated expressions.
type EvalFn<T> = fn(&mut Evaluator<'_>, &[Node]) -> Result<Vec<T>>;

/// How a function is evaluated.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Body {
    /// Returns one float per step.
    Scalar(EvalFn<f64>),
    /// Returns an instant vector.
    Vector(EvalFn<StepSeries>),
    /// Maps each float sample.
    Math(math::MathFunction),
    /// Maps each histogram sample to a float.
    Histogram(fn(&Distribution) -> f64),
    /// Combines two scalars, as `max_of` does.
    Pair(fn(f64, f64) -> f64),
    /// Maps each Unix timestamp, in seconds, to a calendar field. If the call has no argument, the
    /// evaluation time is used.
    Time(calendar::Field),
    /// Maps each window of a range vector to one sample, as `rate` does.
    Range(range::RangeFunction),
}

impl Function {
    /// Returns the names of all functions.
    pub(crate) fn names() -> impl Iterator<Item = &'static str> {
        NAMES.split_ascii_whitespace()
    }

    pub(crate) fn is_experimental(name: &str) -> bool {
        EXPERIMENTAL_NAMES.split_ascii_whitespace().any(|candidate| candidate == name)
    }

    /// Looks up a function by name.
    pub(crate) fn from_name(name: &str) -> Option<Function> {
        use Type::{Matrix, Scalar, Text, Vector};
        let new = |parameters: &'static [Type], body| Function {
            position: Position::default(),
            parameters,
            required: parameters.len(),
            is_variadic: false,
            body,
        };
        let vector = |parameters, body| new(parameters, Body::Vector(body));
        let variadic =
            |parameters, body| Function { is_variadic: true, ..vector(parameters, body) };
        let histogram = |to_float| new(&[Vector], Body::Histogram(to_float));

        if let Some(function) = range::from_name(name) {
            let parameters: &[Type] = match name {
                "predict_linear" | "integral" => &[Matrix, Scalar],
                "holt_winters" | "double_exponential_smoothing" => &[Matrix, Scalar, Scalar],
                "quantile_over_time" => &[Scalar, Matrix],
                _ => &[Matrix],
            };
            let required = if name == "integral" { 1 } else { parameters.len() };
            return Some(Function { required, ..new(parameters, Body::Range(function)) });
        }
        if let Some(function) = math::from_name(name) {
            let (parameters, required): (&[Type], _) = match name {
                "round" => (&[Vector, Scalar], 1),
                "clamp" => (&[Vector, Scalar, Scalar], 3),
                "clamp_min" | "clamp_max" => (&[Vector, Scalar], 2),
                _ => (&[Vector], 1),
            };
            return Some(Function { required, ..new(parameters, Body::Math(function)) });
        }
        if let Some(field) = calendar::from_name(name) {
            return Some(Function { required: 0, ..new(&[Vector], Body::Time(field)) });
        }

        let by_label = |sort| Function { required: 1, ..variadic(&[Vector, Text], sort) };
        let nullary = |body| new(&[], Body::Scalar(body));
        Some(match name {
            "absent" => vector(&[Vector], absent),
            "absent_over_time" => vector(&[Matrix], range::absent_over_time),
            "histogram_avg" => histogram(|histogram| histogram.sum() / histogram.count()),
            "histogram_count" => histogram(Distribution::count),
            "histogram_fraction" => vector(&[Scalar, Scalar, Vector], histogram::fraction),
            "histogram_quantile" => vector(&[Scalar, Vector], histogram::quantile),
            "histogram_quantiles" => {
                let quantiles = variadic(&[Vector, Text, Scalar, Scalar], histogram::quantiles);
                Function { required: 3, ..quantiles }
            }
            "histogram_stddev" => histogram(|histogram| histogram.variance().sqrt()),
            "histogram_stdvar" => histogram(Distribution::variance),
            "histogram_sum" => histogram(Distribution::sum),
            "info" => Function { required: 1, ..vector(&[Vector, Vector], info::info) },
            "label_join" => {
                Function { required: 3, ..variadic(&[Vector, Text, Text, Text], label::join) }
            }
            "label_replace" => vector(&[Vector, Text, Text, Text, Text], label::replace),
            "max_of" => new(&[Scalar, Scalar], Body::Pair(number::go_max)),
            "min_of" => new(&[Scalar, Scalar], Body::Pair(number::go_min)),
            "pi" => nullary(|ev, _| Ok(vec![std::f64::consts::PI; ev.steps.count])),
            "start" => nullary(|ev, _| Ok(vec![ev.start_ms as f64 / 1000.0; ev.steps.count])),
            "end" => nullary(|ev, _| Ok(vec![ev.end_ms as f64 / 1000.0; ev.steps.count])),
            "range" => {
                nullary(|ev, _| Ok(vec![(ev.end_ms - ev.start_ms) as f64 / 1000.0; ev.steps.count]))
            }
            "step" => nullary(|ev, _| Ok(vec![ev.step_ms as f64 / 1000.0; ev.steps.count])),
            "scalar" => new(&[Vector], Body::Scalar(scalar)),
            // The last argument of both sorting functions is `descending`.
            "sort" => vector(&[Vector], |ev, args| sort_by_value(ev, args, false)),
            "sort_desc" => vector(&[Vector], |ev, args| sort_by_value(ev, args, true)),
            "sort_by_label" => by_label(|ev, args| label::sort_by_label(ev, args, false)),
            "sort_by_label_desc" => by_label(|ev, args| label::sort_by_label(ev, args, true)),
            // Start times are not recorded, so the result is empty, as it is on a Prometheus server
            // that does not store them.
            "start_timestamp" => vector(&[Vector], |_, _| Ok(Vec::new())),
            "time" => nullary(|ev, _| Ok(ev.steps.seconds().collect())),
            "timestamp" => vector(&[Vector], timestamp),
            "vector" => {
                vector(&[Scalar], |ev, args| Ok(vec![StepSeries::unlabelled(ev.scalar(&args[0])?)]))
            }
            _ => return None,
        })
    }

    /// Returns the parameter types and the number of optional parameters. As in the Prometheus API,
    /// that number is -1 if the last parameter can be repeated.
    pub fn parameters(self) -> (&'static [Type], i64) {
        let optional = (self.parameters.len() - self.required) as i64;
        (self.parameters, if self.is_variadic { -1 } else { optional })
    }

    pub(crate) fn returns(self) -> Type {
        match self.body {
            Body::Scalar(_) | Body::Pair(_) => Type::Scalar,
            _ => Type::Vector,
        }
    }

    /// Checks the number and types of the arguments.
    pub(crate) fn check(self, name: &str, args: &[Node]) -> Result<()> {
        let Function { parameters: types, required, is_variadic, .. } = self;
        if args.len() < required || (args.len() > types.len() && !is_variadic) {
            let expected = match (is_variadic, types.len()) {
                (true, _) => format!("{required} or more"),
                (false, max) if max > required => format!("{required} to {max}"),
                (false, _) => required.to_string(),
            };
            let reason = format!("{name}() takes {expected} arguments, got {}", args.len());
            return Err(QueryError::invalid(reason));
        }
        for (index, arg) in args.iter().enumerate() {
            if let Node::Matrix(selector, _) = arg.unwrap_parens() {
                range::check_boundary_modifier(name, selector.boundary)?;
            }
            let (expected, found) = (types[index.min(types.len() - 1)], arg.value_type());
            if found != expected {
                return Err(QueryError::invalid(format!(
                    "expected {} as argument {} of {name}(), got {}",
                    expected.name(),
                    index + 1,
                    found.name()
                )));
            }
        }
        Ok(())
    }
}

/// Evaluates a call. The arguments have passed [`Function::check`].
#[inline(never)]
pub(crate) fn call(
    evaluator: &mut Evaluator<'_>,
    function: Function,
    args: &[Node],
) -> Result<Value> {
    Ok(Value::Vector(match function.body {
        Body::Scalar(function) => return Ok(Value::Scalar(function(evaluator, args)?)),
        Body::Pair(function) => {
            let [a, b] = [evaluator.scalar(&args[0])?, evaluator.scalar(&args[1])?];
            return Ok(Value::Scalar(a.into_iter().zip(b).map(|(a, b)| function(a, b)).collect()));
        }
        Body::Vector(vector_function) => vector_function(evaluator, args)?,
        Body::Range(range_function) => {
            range::call(evaluator, range_function, args, function.position)?
        }
        Body::Math(function) => {
            let (vector, _) = evaluator.vector_with_needs(&args[0], HistogramNeeds::FloatsOnly)?;
            let parameters = args[1..].iter().map(|arg| evaluator.scalar(arg));
            let parameters = parameters.collect::<Result<Vec<_>>>()?;
            map_to_floats(vector, |step, value| {
                // Omitted parameters default to 1.
                let parameter =
                    |index| parameters.get(index).map_or(1.0, |by_step: &Vec<f64>| by_step[step]);
                function(value.as_float()?, [0, 1].map(parameter))
            })?
        }
        Body::Histogram(function) => {
            let vector = evaluator.vector(&args[0])?;
            map_to_floats(vector, |_, value| Some(function(value.as_histogram()?)))?
        }
        Body::Time(field) => {
            let times = match args.first() {
                Some(arg) => evaluator.vector(arg)?,
                None => vec![StepSeries::unlabelled(evaluator.steps.seconds())],
            };
            map_to_floats(times, |_, time| Some(calendar::extract(field, time.as_float()?)))?
        }
    }))
}

/// Maps each sample to a float and drops the metric name. `to_float` also receives the step.
/// Samples that map to `None` are removed.
fn map_to_floats(
    mut vector: Vec<StepSeries>,
    to_float: impl Fn(usize, &Sample) -> Option<f64>,
) -> Result<Vec<StepSeries>> {
    for series in &mut vector {
        series.labels.drop_name();
        series.points.retain_mut(|point| {
            let Some(value) = to_float(point.step as usize, &point.value) else { return false };
            point.value = Sample::Float(value);
            true
        });
        series.points.shrink_to_fit();
    }
    merge_duplicates(vector)
}

/// Evaluates `sort` and `sort_desc`, which sort by value and drop histograms. They only affect
/// instant queries.
fn sort_by_value(
    evaluator: &mut Evaluator<'_>,
    args: &[Node],
    descending: bool,
) -> Result<Vec<StepSeries>> {
    let mut vector = evaluator.vector(&args[0])?;
    label::warn_if_range_query(evaluator, args);
    let value =
        |series: &StepSeries| series.points.first().and_then(|point| point.value.as_float());
    if evaluator.steps.count == 1 {
        vector.retain(|series| value(series).is_some());
        vector.sort_by(|a, b| {
            let (a, b) = (value(a).unwrap_or(f64::NAN), value(b).unwrap_or(f64::NAN));
            number::cmp_nan_last(a, b, descending)
        });
    }
    Ok(vector)
}

/// Evaluates `scalar`. At each step, the result is the value of the only float sample, or NaN if
/// there is not exactly one.
fn scalar(evaluator: &mut Evaluator<'_>, args: &[Node]) -> Result<Vec<f64>> {
    let vector = evaluator.vector(&args[0])?;
    // For each step, the number of float samples and the value of the last one.
    let mut values = vec![(0, f64::NAN); evaluator.steps.count];
    for point in vector.iter().flat_map(|series| &series.points) {
        if let Some(number) = point.value.as_float() {
            let (count, value) = &mut values[point.step as usize];
            *count += 1;
            *value = number;
        }
    }
    Ok(values.into_iter().map(|(n, value)| if n == 1 { value } else { f64::NAN }).collect())
}

/// Evaluates `timestamp`, which returns the sample times for a selector, and the evaluation times
/// for any other expression.
fn timestamp(evaluator: &mut Evaluator<'_>, args: &[Node]) -> Result<Vec<StepSeries>> {
    if let Node::Selector(selector) = args[0].unwrap_parens() {
        let times = evaluator.instant_selector(selector, SampleField::Timestamp)?;
        return map_to_floats(times, |_, time| time.as_float());
    }
    let vector = evaluator.vector(&args[0])?;
    let steps = evaluator.steps;
    map_to_floats(vector, |step, _| Some(steps.time(step) as f64 / 1000.0))
}

fn absent(evaluator: &mut Evaluator<'_>, args: &[Node]) -> Result<Vec<StepSeries>> {
    let vector = evaluator.vector(&args[0])?;
    let mut present = vec![false; evaluator.steps.count];
    for point in vector.iter().flat_map(|series| &series.points) {
        present[point.step as usize] = true;
    }
    Ok(label::absent_result(&args[0], &present))
}
