//! [`RecipeError`]: an invalid setting in a recipe.

use std::fmt;

/// An invalid setting in a recipe.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct RecipeError {
    /// The recipe's alert name, or `alerts` for an `AlertConfig`.
    pub recipe: String,
    /// The invalid setting, such as `window`, `objective` or the name of an annotation.
    pub setting: String,
    /// A description of the problem and of what was expected.
    pub reason: String,
}

impl RecipeError {
    pub(crate) fn new(recipe: &str, (setting, reason): SettingError) -> RecipeError {
        RecipeError { recipe: recipe.to_owned(), setting: setting.to_owned(), reason }
    }
}

/// A setting's name and the reason why it is invalid: a [`RecipeError`] without its recipe.
pub(super) type SettingError = (&'static str, String);

impl fmt::Display for RecipeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "recipe {:?}: {}: {}", self.recipe, self.setting, self.reason)
    }
}

tachometer_engine::debug! { RecipeError as text }

impl std::error::Error for RecipeError {}
