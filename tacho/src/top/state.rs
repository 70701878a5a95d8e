//! The user's selection, and the key bindings that change it.

use std::time::Duration;

use ratatui::crossterm::event::{KeyCode, KeyEvent, KeyModifiers};

use super::view::View;

/// The number of points in a chart.
pub const POINTS: i64 = 60;

/// The time ranges that `+` and `-` step through.
const RANGES: [Duration; 7] = [
    Duration::from_secs(60),
    Duration::from_secs(300),
    Duration::from_secs(900),
    Duration::from_secs(3_600),
    Duration::from_secs(6 * 3_600),
    Duration::from_secs(12 * 3_600),
    Duration::from_secs(24 * 3_600),
];

/// The part of the state that determines which data to fetch.
#[derive(Clone, Debug, PartialEq)]
pub struct Selection {
    pub tab: usize,
    pub range: Duration,
    /// The PromQL expression that the user entered, if any.
    pub expression: Option<String>,
}

/// Everything that the user controls with the keyboard.
#[derive(Clone, Debug)]
pub struct State {
    tab: usize,
    range: Duration,
    /// The scroll position: the index of the first visible panel.
    pub first_panel: usize,
    /// Whether the slowest operations take the place of the overview's panels.
    pub lists_all_slowest: bool,
    /// Whether the list of keys takes the place of the panels.
    pub shows_keys: bool,
    is_paused: bool,
    expression: Option<String>,
    /// The expression being typed, if the prompt is open.
    prompt_text: Option<String>,
}

impl State {
    pub fn new(range: Duration) -> State {
        State {
            tab: 0,
            range,
            first_panel: 0,
            lists_all_slowest: false,
            shows_keys: false,
            is_paused: false,
            expression: None,
            prompt_text: None,
        }
    }

    pub fn selection(&self) -> Selection {
        Selection { tab: self.tab, range: self.range, expression: self.expression.clone() }
    }

    pub fn tab(&self) -> usize {
        self.tab
    }

    pub fn range(&self) -> Duration {
        self.range
    }

    pub fn is_paused(&self) -> bool {
        self.is_paused
    }

    pub fn prompt_text(&self) -> Option<&str> {
        self.prompt_text.as_deref()
    }

    /// Clamps the tab and the scroll position to those that exist in `view`.
    pub fn clamp_to(&mut self, view: &View) {
        self.tab = self.tab.min(view.tabs.len().saturating_sub(1));
        self.first_panel = self.first_panel.min(view.panels.len().saturating_sub(1));
    }

    /// Handles a key, and returns whether to quit.
    pub fn handle_key(&mut self, key: KeyEvent, view: &View) -> bool {
        if key.modifiers.contains(KeyModifiers::CONTROL) && key.code == KeyCode::Char('c') {
            return true;
        }
        if let Some(text) = &mut self.prompt_text {
            match key.code {
                KeyCode::Enter => {
                    let text = self.prompt_text.take().unwrap_or_default();
                    self.expression = Some(text.trim().to_owned()).filter(|text| !text.is_empty());
                }
                KeyCode::Esc => self.prompt_text = None,
                KeyCode::Backspace => drop(text.pop()),
                KeyCode::Char(letter) => text.push(letter),
                _ => {}
            }
            return false;
        }
        let tabs = view.tabs.len().max(1);
        match key.code {
            KeyCode::Char('?') => self.shows_keys = !self.shows_keys,
            KeyCode::Esc if self.shows_keys => self.shows_keys = false,
            KeyCode::Esc if self.expression.is_some() => self.expression = None,
            KeyCode::Char('q') | KeyCode::Esc => return true,
            KeyCode::Char('/') => {
                self.prompt_text = Some(self.expression.clone().unwrap_or_default())
            }
            KeyCode::Char(' ') => self.is_paused = !self.is_paused,
            KeyCode::Char('s') => {
                self.lists_all_slowest = !self.lists_all_slowest || self.tab != 0;
                self.select_tab(0);
            }
            KeyCode::Tab | KeyCode::Right | KeyCode::Char('l') => {
                self.select_tab((self.tab + 1) % tabs)
            }
            KeyCode::BackTab | KeyCode::Left | KeyCode::Char('h') => {
                self.select_tab((self.tab + tabs - 1) % tabs);
            }
            KeyCode::Down | KeyCode::Char('j') => self.first_panel += 1,
            KeyCode::Up | KeyCode::Char('k') => {
                self.first_panel = self.first_panel.saturating_sub(1);
            }
            KeyCode::PageDown => self.first_panel += 4,
            KeyCode::PageUp => self.first_panel = self.first_panel.saturating_sub(4),
            KeyCode::Home => self.first_panel = 0,
            KeyCode::Char('+' | '=') => self.widen_range(),
            KeyCode::Char('-') => self.narrow_range(),
            _ => {}
        }
        false
    }

    fn select_tab(&mut self, tab: usize) {
        self.tab = tab;
        self.first_panel = 0;
    }

    fn widen_range(&mut self) {
        self.range = RANGES.into_iter().find(|range| *range > self.range).unwrap_or(self.range);
    }

    fn narrow_range(&mut self) {
        self.range = RANGES.into_iter().rfind(|range| *range < self.range).unwrap_or(self.range);
    }
}
