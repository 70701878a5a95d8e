//! Functions: [`Function::named`] has a row for each, with its parameters and what evaluates it.

mod calendar;
mod ends;
mod histogram;
mod info;
mod label;
mod math;
pub(crate) mod number;
pub(crate) mod over_time;
mod range;
mod rate;
mod window;

use super::distribution::Distribution;
use super::error::{QueryError, Result};
use super::eval::Evaluation;
use super::plan::{Needs, Node, Type};
use super::value::{Line, Point, Sample, Value, assemble};

/// A function.
#[derive(Clone, Copy, Debug)]
pub struct Function {
    /// The first byte of its name in the query.
    pub(crate) at: u32,
    parameters: &'static [Type],
    /// How many arguments must be given.
    least: usize,
    /// The last parameter may be given any number of times.
    is_variadic: bool,
    rule: Rule,
}

/// All names of [`Function::named`].
const NAMES: &str = "abs absent absent_over_time acos acosh asin asinh atan atanh avg_over_time ceil changes clamp clamp_max clamp_min cos \
    cosh count_over_time day_of_month day_of_week day_of_year days_in_month deg delta deriv double_exponential_smoothing end exp \
    first_over_time floor histogram_avg histogram_count histogram_fraction histogram_quantile histogram_quantiles histogram_stddev \
    histogram_stdvar histogram_sum holt_winters hour idelta increase info integral irate label_join label_replace last_over_time ln log10 \
    log2 mad_over_time max_of max_over_time min_of min_over_time minute month pi predict_linear present_over_time quantile_over_time rad \
    range rate resets round scalar sgn sin sinh sort sort_by_label sort_by_label_desc sort_desc sqrt start start_timestamp \
    stddev_over_time stdvar_over_time step sum_over_time tan tanh time timestamp ts_of_first_over_time ts_of_last_over_time \
    ts_of_max_over_time ts_of_min_over_time vector year";

/// Those that Prometheus has behind a flag, and that were not here before there was one.
const EXPERIMENTAL: [&str; 10] = [
    "end",
    "histogram_quantiles",
    "info",
    "integral",
    "max_of",
    "min_of",
    "range",
    "start",
    "start_timestamp",
    "step",
];

/// Evaluates a call with these arguments.
type Call<T> = fn(&mut Evaluation<'_>, &[Node]) -> Result<Vec<T>>;

/// How a function is evaluated.
#[derive(Clone, Copy, Debug)]
enum Rule {
    /// To a number for each step.
    Scalar(Call<f64>),
    Vector(Call<Line>),
    /// Each number for itself.
    Number(math::NumberFunction),
    /// Each histogram for itself.
    Histogram(fn(&Distribution) -> f64),
    /// Of two numbers.
    Pair(fn(f64, f64) -> f64),
    /// Each time, in seconds, for itself; without an argument that of the evaluation.
    Time(calendar::Part),
    /// Each window of samples for itself.
    Range(range::RangeFunction),
}

impl Function {
    /// The names of all functions.
    pub(crate) fn names() -> impl Iterator<Item = &'static str> {
        NAMES.split_ascii_whitespace()
    }

    /// The same as a call whose name begins at this byte.
    pub(crate) fn placed(self, at: usize) -> Function {
        Function { at: at as u32, ..self }
    }

    /// Whether it must be switched on.
    pub(crate) fn is_experimental(self, name: &str) -> bool {
        EXPERIMENTAL.contains(&name)
    }

    /// The function with this name.
    pub(crate) fn named(name: &str) -> Option<Function> {
        use Type::{Matrix, Scalar, Text, Vector};
        let of = |parameters: &'static [Type], rule| Function {
            at: 0,
            parameters,
            least: parameters.len(),
            is_variadic: false,
            rule,
        };
        let vector = |parameters, rule| of(parameters, Rule::Vector(rule));
        let variadic =
            |parameters, rule| Function { is_variadic: true, ..vector(parameters, rule) };
        let histogram = |number| of(&[Vector], Rule::Histogram(number));
        if let Some(function) = range::named(name) {
            let parameters: &[Type] = match name {
                "predict_linear" | "integral" => &[Matrix, Scalar],
                "holt_winters" | "double_exponential_smoothing" => &[Matrix, Scalar, Scalar],
                "quantile_over_time" => &[Scalar, Matrix],
                _ => &[Matrix],
            };
            let least = if name == "integral" { 1 } else { parameters.len() };
            return Some(Function { least, ..of(parameters, Rule::Range(function)) });
        }
        if let Some(function) = math::named(name) {
            let (parameters, least): (&[Type], _) = match name {
                "round" => (&[Vector, Scalar], 1),
                "clamp" => (&[Vector, Scalar, Scalar], 3),
                "clamp_min" | "clamp_max" => (&[Vector, Scalar], 2),
                _ => (&[Vector], 1),
            };
            return Some(Function { least, ..of(parameters, Rule::Number(function)) });
        }
        if let Some(part) = calendar::named(name) {
            return Some(Function { least: 0, ..of(&[Vector], Rule::Time(part)) });
        }
        let by_label = |sort| Function { least: 1, ..variadic(&[Vector, Text], sort) };
        let moment = |seconds| of(&[], Rule::Scalar(seconds));
        Some(match name {
            "absent" => vector(&[Vector], absent),
            "absent_over_time" => vector(&[Matrix], range::absent_over_time),
            "histogram_avg" => histogram(|histogram| histogram.sum() / histogram.count()),
            "histogram_count" => histogram(Distribution::count),
            "histogram_fraction" => vector(&[Scalar, Scalar, Vector], histogram::fraction),
            "histogram_quantile" => vector(&[Scalar, Vector], histogram::quantile),
            "histogram_quantiles" => {
                let quantiles = variadic(&[Vector, Text, Scalar, Scalar], histogram::quantiles);
                Function { least: 3, ..quantiles }
            }
            "histogram_stddev" => histogram(|histogram| histogram.variance().sqrt()),
            "histogram_stdvar" => histogram(Distribution::variance),
            "histogram_sum" => histogram(Distribution::sum),
            "info" => Function { least: 1, ..vector(&[Vector, Vector], info::info) },
            "label_join" => {
                Function { least: 3, ..variadic(&[Vector, Text, Text, Text], label::join) }
            }
            "label_replace" => vector(&[Vector, Text, Text, Text, Text], label::replace),
            "max_of" => of(&[Scalar, Scalar], Rule::Pair(number::larger)),
            "min_of" => of(&[Scalar, Scalar], Rule::Pair(number::smaller)),
            "pi" => moment(|e, _| Ok(vec![std::f64::consts::PI; e.steps.count])),
            "start" => moment(|e, _| Ok(vec![e.start_ms as f64 / 1000.0; e.steps.count])),
            "end" => moment(|e, _| Ok(vec![e.end_ms as f64 / 1000.0; e.steps.count])),
            "range" => {
                moment(|e, _| Ok(vec![(e.end_ms - e.start_ms) as f64 / 1000.0; e.steps.count]))
            }
            "step" => moment(|e, _| Ok(vec![e.step_ms as f64 / 1000.0; e.steps.count])),
            "scalar" => of(&[Vector], Rule::Scalar(scalar)),
            "sort" => vector(&[Vector], |e, args| sorted(e, args, false)),
            "sort_desc" => vector(&[Vector], |e, args| sorted(e, args, true)),
            "sort_by_label" => by_label(|e, args| label::sorted(e, args, false)),
            "sort_by_label_desc" => by_label(|e, args| label::sorted(e, args, true)),
            // Nothing here knows when a series began to count, as a Prometheus without the flag for it.
            "start_timestamp" => vector(&[Vector], |_, _| Ok(Vec::new())),
            "time" => moment(|e, _| Ok(e.steps.seconds().collect())),
            "timestamp" => vector(&[Vector], timestamp),
            "vector" => {
                vector(&[Scalar], |e, args| Ok(vec![Line::unlabelled(e.scalar(&args[0])?)]))
            }
            _ => return None,
        })
    }

    /// The types of its parameters; and how many of the last may be left out, or -1 if that may be given any number of times.
    pub fn parameters(self) -> (&'static [Type], i64) {
        let more = (self.parameters.len() - self.least) as i64;
        (self.parameters, if self.is_variadic { -1 } else { more })
    }

    pub(crate) fn returns(self) -> Type {
        match self.rule {
            Rule::Scalar(_) | Rule::Pair(_) => Type::Scalar,
            _ => Type::Vector,
        }
    }

    /// Refuses arguments that do not fit.
    pub(crate) fn check(self, name: &str, args: &[Node]) -> Result<()> {
        let Function { parameters: types, least, is_variadic, .. } = self;
        if args.len() < least || (args.len() > types.len() && !is_variadic) {
            return Err(QueryError::invalid(format!(
                "{name}() takes {least}{} arguments, got {}",
                match (is_variadic, types.len() - least) {
                    (true, _) => " or more".to_owned(),
                    (false, 0) => String::new(),
                    (false, _) => format!(" to {}", types.len()),
                },
                args.len()
            )));
        }
        for (index, arg) in args.iter().enumerate() {
            if let Node::Matrix(selector, _) = arg.bare() {
                range::check_ends(name, selector.ends)?;
            }
            let (wanted, found) = (types[index.min(types.len() - 1)], arg.returns());
            if found != wanted {
                return Err(QueryError::invalid(format!(
                    "expected {} as argument {} of {name}(), got {}",
                    wanted.name(),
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
    evaluation: &mut Evaluation<'_>,
    function: Function,
    args: &[Node],
) -> Result<Value> {
    Ok(Value::Vector(match function.rule {
        Rule::Scalar(function) => return Ok(Value::Scalar(function(evaluation, args)?)),
        Rule::Pair(function) => {
            let [a, b] = [evaluation.scalar(&args[0])?, evaluation.scalar(&args[1])?];
            return Ok(Value::Scalar(a.into_iter().zip(b).map(|(a, b)| function(a, b)).collect()));
        }
        Rule::Vector(of_vector) => of_vector(evaluation, args)?,
        Rule::Range(of_range) => range::call(evaluation, of_range, args, function.at)?,
        Rule::Number(function) => {
            let (lines, _) = evaluation.needed(&args[0], Needs::Numbers)?;
            let parameters = args[1..].iter().map(|arg| evaluation.scalar(arg));
            let parameters = parameters.collect::<Result<Vec<_>>>()?;
            assemble(numbers(lines, |step, value| {
                let parameter =
                    |index| parameters.get(index).map_or(1.0, |all: &Vec<f64>| all[step]);
                function(value.as_float()?, [0, 1].map(parameter))
            }))?
        }
        Rule::Histogram(function) => {
            let lines = evaluation.vector(&args[0])?;
            assemble(numbers(lines, |_, value| Some(function(value.as_histogram()?))))?
        }
        Rule::Time(part) => match args.first() {
            Some(arg) => {
                let lines = evaluation.vector(arg)?;
                assemble(numbers(lines, |_, value| Some(calendar::of(part, value.as_float()?))))?
            }
            None => {
                let times = evaluation.steps.seconds();
                vec![Line::unlabelled(times.map(|time| calendar::of(part, time)))]
            }
        },
    }))
}

/// The lines without their names, with a number for each sample that `number` has one for.
fn numbers(lines: Vec<Line>, number: impl Fn(usize, &Sample) -> Option<f64>) -> Vec<Line> {
    let point = |point: &Point| {
        let step = point.step as usize;
        Some(Point::float(step, number(step, &point.value)?))
    };
    let lines = lines.into_iter().map(|line| Line {
        labels: line.labels.without_name(),
        points: line.points.iter().filter_map(point).collect(),
    });
    lines.collect()
}

/// By value, in an instant query; a range query has no use for it.
fn sorted(evaluation: &mut Evaluation<'_>, args: &[Node], descending: bool) -> Result<Vec<Line>> {
    let mut lines = evaluation.vector(&args[0])?;
    label::check_sorted(evaluation, args);
    let value = |line: &Line| line.points.first().and_then(|point| point.value.as_float());
    if evaluation.steps.count == 1 {
        lines.retain(|line| value(line).is_some());
        lines.sort_by(|a, b| {
            let (a, b) = (value(a).unwrap_or(f64::NAN), value(b).unwrap_or(f64::NAN));
            let order = if descending { b.partial_cmp(&a) } else { a.partial_cmp(&b) };
            order.unwrap_or_else(|| a.is_nan().cmp(&b.is_nan()))
        });
    }
    Ok(lines)
}

/// The value of the only series; NaN where there is none, or more.
fn scalar(evaluation: &mut Evaluation<'_>, args: &[Node]) -> Result<Vec<f64>> {
    let lines = evaluation.vector(&args[0])?;
    let mut values = vec![(0, f64::NAN); evaluation.steps.count];
    for point in lines.iter().flat_map(|line| &line.points) {
        if let Some(number) = point.value.as_float() {
            let value = &mut values[point.step as usize];
            *value = (value.0 + 1, number);
        }
    }
    Ok(values.into_iter().map(|(n, value)| if n == 1 { value } else { f64::NAN }).collect())
}

/// Of a selector, the samples' own times; of everything else, the time of the evaluation.
fn timestamp(evaluation: &mut Evaluation<'_>, args: &[Node]) -> Result<Vec<Line>> {
    let mut lines = match args[0].bare() {
        Node::Selector(selector) => evaluation.instant(selector, true)?,
        _ => {
            let mut lines = evaluation.vector(&args[0])?;
            for point in lines.iter_mut().flat_map(|line| &mut line.points) {
                let time = evaluation.steps.time(point.step as usize);
                point.value = Sample::Float(time as f64 / 1000.0);
            }
            lines
        }
    };
    lines.iter_mut().for_each(|line| line.labels.drop_name());
    assemble(lines)
}

fn absent(evaluation: &mut Evaluation<'_>, args: &[Node]) -> Result<Vec<Line>> {
    let lines = evaluation.vector(&args[0])?;
    let mut present = vec![false; evaluation.steps.count];
    for point in lines.iter().flat_map(|line| &line.points) {
        present[point.step as usize] = true;
    }
    Ok(label::missing(&args[0], &present))
}
