//! Names in other spellings: `snake_case`, `kebab-case`, `CamelCase`.
use crate::go::template::{lower, lower_letter, upper_letter};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Class {
    Connector,
    Punctuation,
    Upper,
    Lower,
    Number,
    Other,
}

fn class(c: char) -> Class {
    match c {
        '-' | '_' => Class::Connector,
        '$' | '+' | '<' | '=' | '>' | '^' | '`' | '|' | '~' => Class::Other,
        '¡' | '§' | '«' | '¶' | '·' | '»' | '¿' | '\u{2010}'..='\u{2027}' | '\u{3001}'..='\u{3003}' => {
            Class::Punctuation
        }
        // Chinese characters form words of their own.
        '\u{3400}'..='\u{9fcc}' => Class::Other,
        c if c.is_whitespace() => Class::Connector,
        c if c.is_ascii_punctuation() => Class::Punctuation,
        c if c.is_uppercase() => Class::Upper,
        c if c.is_alphabetic() => Class::Lower,
        c if c.is_numeric() => Class::Number,
        _ => Class::Other,
    }
}

/// Words in small letters with a connector between them: `HTTPServer` gives `http_server`, and `http2xx` gives `http_2xx`.
pub(super) fn connected(text: &str, connector: char) -> String {
    let mut out = String::with_capacity(text.len());
    let mut before = Class::Connector;
    // Small letters and further digits behind a number belong to it.
    let mut is_in_number = false;
    let mut rest = text;
    while let Some((own, word)) = first_word(rest) {
        rest = &rest[word.len()..];
        let is_joined = match own {
            Class::Connector | Class::Punctuation => true,
            _ if matches!(before, Class::Connector | Class::Punctuation) => true,
            Class::Number => is_in_number || rest.chars().next().map(class) != Some(Class::Lower),
            Class::Lower => is_in_number,
            Class::Upper | Class::Other => false,
        };
        if !is_joined {
            out.push(connector);
        }
        match own {
            Class::Connector => out.extend(word.chars().map(|_| connector)),
            _ => out.push_str(&lower(word)),
        }
        is_in_number = own == Class::Number || (own == Class::Lower && is_in_number);
        before = own;
    }
    out
}

fn first_word(text: &str) -> Option<(Class, &str)> {
    let first = text.chars().next()?;
    let own = class(first);
    let continues = |c: char| class(c) == own || (own == Class::Punctuation && matches!(c, '-' | '_'));
    let (word, rest) = text.split_at(text.find(|c| !continues(c)).unwrap_or(text.len()));
    let small_len = || rest.find(|c| class(c) != Class::Lower).unwrap_or(rest.len());
    let len = match own {
        Class::Upper if word.len() == first.len_utf8() => word.len() + small_len(),
        // The last of several capitals begins the next word.
        Class::Upper if small_len() > 0 => word.len() - word.chars().next_back()?.len_utf8(),
        _ => word.len(),
    };
    Some((own, &text[..len]))
}

/// Words with a capital letter and without the connector before them: `http_server` gives `HttpServer`.
pub(super) fn camel(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut starts = true;
    let mut has_word = false;
    // The capitals at the start of a word become small, but for the first.
    let mut lowers = false;
    for c in text.chars() {
        if class(c) == Class::Connector {
            out.push(c);
            starts = true;
        } else if starts {
            if has_word {
                out.pop();
            }
            out.push(upper_letter(c));
            lowers = c.is_uppercase();
            starts = false;
            has_word = true;
        } else {
            lowers &= c.is_uppercase();
            out.push(if lowers { lower_letter(c) } else { c });
        }
    }
    out
}

/// The text with a small letter at the start of each word.
pub(super) fn untitled(text: &str) -> String {
    let mut starts = true;
    let lowered = |c: char| if std::mem::replace(&mut starts, c.is_whitespace()) { lower_letter(c) } else { c };
    text.chars().map(lowered).collect()
}

pub(super) fn swapped(text: &str) -> String {
    text.chars().map(|c| if c.is_uppercase() { lower_letter(c) } else { upper_letter(c) }).collect()
}
