//! Go's `fmt.Sprintf` and `fmt.Sprint`.
mod scalar;

pub(super) use self::scalar::general;
pub(crate) use self::scalar::quote;
use super::function::{Called, check_length};
use super::value::Value;

/// Largest width or precision.
const WIDTH_MAX: i64 = 1_000;

/// The values one after the other, with a blank between two that are no texts.
pub(super) fn print(values: &[Value]) -> String {
    let mut out = String::new();
    for (i, value) in values.iter().enumerate() {
        let is_text = |at: usize| matches!(values.get(at), Some(Value::Text(_)));
        if i > 0 && !is_text(i - 1) && !is_text(i) {
            out.push(' ');
        }
        out.push_str(&value.shown());
    }
    out
}

/// A verb with its flags, width and precision.
#[derive(Default)]
struct Form {
    verb: char,
    /// `%#v`.
    go_syntax: bool,
    /// `%+v` or `%#v`.
    names_fields: bool,
    minus: bool,
    plus: bool,
    sharp: bool,
    blank: bool,
    zero: bool,
    width: usize,
    precision: Option<usize>,
    /// Whether `.*` took a negative number.
    has_bad_precision: bool,
}

/// Arguments in the order in which the verbs take them.
struct Arguments<'v> {
    values: &'v [Value],
    next: usize,
    /// Whether a verb has named its argument: `%[2]d`.
    named: bool,
    /// Whether the current verb has named an argument that is not there.
    is_out_of_range: bool,
}

impl<'v> Arguments<'v> {
    fn take(&mut self) -> Option<&'v Value> {
        let value = self.values.get(self.next);
        self.next = self.next.saturating_add(1);
        value
    }

    /// Goes to the argument that `[n]` at the start of the text names, if it names one.
    fn seek<'f>(&mut self, text: &'f str) -> &'f str {
        let Some((number, rest)) = text.strip_prefix('[').and_then(|inner| inner.split_once(']')) else { return text };
        let Ok(number) = number.parse::<usize>() else { return text };
        self.named = true;
        if (1..=self.values.len()).contains(&number) {
            self.next = number - 1;
        } else {
            self.is_out_of_range = true;
        }
        rest
    }
}

pub(super) fn printf(format: &str, values: &[Value]) -> Called<String> {
    let mut out = String::new();
    let mut rest = format;
    let mut values = Arguments { values, next: 0, named: false, is_out_of_range: false };
    while let Some(at) = rest.find('%') {
        out.push_str(&rest[..at]);
        let (mut form, after) = form(&rest[at + 1..], &mut values);
        let Some(verb) = after.chars().next() else {
            out.push_str("%!(NOVERB)");
            return Ok(out);
        };
        rest = &after[verb.len_utf8()..];
        form.verb = verb;
        if verb == 'v' {
            form.go_syntax = std::mem::take(&mut form.sharp);
            form.names_fields = std::mem::take(&mut form.plus) || form.go_syntax;
        }
        if form.has_bad_precision {
            out.push_str("%!(BADPREC)");
        }
        let is_out_of_range = std::mem::take(&mut values.is_out_of_range);
        match (verb, if verb == '%' || is_out_of_range { None } else { values.take() }) {
            ('%', _) => out.push('%'),
            (_, None) if is_out_of_range => out.push_str(&format!("%!{verb}(BADINDEX)")),
            (_, None) => out.push_str(&format!("%!{verb}(MISSING)")),
            (_, Some(value)) => argument(&mut out, &form, value)?,
        }
        check_length(out.len())?;
    }
    out.push_str(rest);
    let extra = values.values.get(values.next..).unwrap_or_default();
    let extra: Vec<String> = extra.iter().map(|value| format!("{}={value}", value.kind())).collect();
    if !extra.is_empty() && !values.named {
        out.push_str(&format!("%!(EXTRA {})", extra.join(", ")));
    }
    Ok(out)
}

fn form<'f>(text: &'f str, values: &mut Arguments<'_>) -> (Form, &'f str) {
    let mut form = Form::default();
    let mut rest = text;
    loop {
        let flag = match rest.as_bytes().first() {
            Some(b'-') => &mut form.minus,
            Some(b'+') => &mut form.plus,
            Some(b'#') => &mut form.sharp,
            Some(b' ') => &mut form.blank,
            Some(b'0') => &mut form.zero,
            _ => break,
        };
        *flag = true;
        rest = &rest[1..];
    }
    let mut number = |rest: &mut &'f str| {
        *rest = values.seek(rest);
        if let Some(after) = rest.strip_prefix('*') {
            *rest = after;
            return values.take().map_or(0, Value::to_int).clamp(-WIDTH_MAX, WIDTH_MAX);
        }
        let digits = rest.bytes().take_while(u8::is_ascii_digit).count();
        let number: i64 = rest[..digits].parse().unwrap_or(0);
        *rest = &rest[digits..];
        number.min(WIDTH_MAX)
    };
    let width = number(&mut rest);
    form.width = width.unsigned_abs() as usize;
    form.minus |= width < 0;
    if let Some(after) = rest.strip_prefix('.') {
        rest = after;
        form.precision = usize::try_from(number(&mut rest)).ok();
        form.has_bad_precision = form.precision.is_none();
    }
    rest = values.seek(rest);
    form.zero &= !form.minus;
    (form, rest)
}

impl Form {
    /// Fills up to the width, with zeros if the flag asks for them.
    fn pad(&self, text: String) -> String {
        self.pad_with(text, if self.zero { "0" } else { " " })
    }

    fn pad_with(&self, text: String, filler: &str) -> String {
        match self.width.saturating_sub(text.chars().count()) {
            0 => text,
            missing if self.minus => text + &" ".repeat(missing),
            missing => filler.repeat(missing) + &text,
        }
    }

    fn sign(&self, is_negative: bool) -> &'static str {
        match () {
            () if is_negative => "-",
            () if self.plus => "+",
            () if self.blank => " ",
            () => "",
        }
    }

    /// The digits in capitals, if the verb is a capital.
    fn in_case(&self, digits: String) -> String {
        if self.verb.is_ascii_uppercase() { digits.to_ascii_uppercase() } else { digits }
    }
}

/// Writes an argument.
fn argument(out: &mut String, form: &Form, value: &Value) -> Called<()> {
    match (form.verb, value) {
        ('T', _) | ('v', Value::Nil) => out.push_str(&form.pad(value.type_name().to_owned())),
        (verb, Value::Nil) => out.push_str(&format!("%!{verb}(<nil>)")),
        (_, Value::Record(record)) if record.kind.starts_with('*') && !form.go_syntax => {
            out.push('&');
            element(out, form, value)?;
        }
        _ => element(out, form, value)?,
    }
    Ok(())
}

/// Writes an argument or a part of one. The verb and the width apply to each key and item of a map or list.
fn element(out: &mut String, form: &Form, value: &Value) -> Called<()> {
    let text = |text: &String| Value::Text(text.clone());
    let made = match value {
        Value::List(items) | Value::Samples(items) => {
            return members(out, form, value, &mut items.iter().map(|item| (Key::None, item.clone())));
        }
        Value::Map(pairs) => {
            return members(
                out,
                form,
                value,
                &mut pairs.iter().map(|(name, item)| (Key::Value(text(name)), item.clone())),
            );
        }
        Value::Labels(pairs) => {
            return members(
                out,
                form,
                value,
                &mut pairs.iter().map(|(name, item)| (Key::Value(text(name)), text(item))),
            );
        }
        Value::Record(record) => {
            let key = |name: &'static str| if form.names_fields { Key::Field(name) } else { Key::None };
            return members(out, form, value, &mut record.fields.iter().map(|(name, item)| (key(name), item.clone())));
        }
        Value::Nil => Some(if form.go_syntax { "interface {}(nil)" } else { "<nil>" }.to_owned()),
        Value::Text(text) => scalar::text(form, text),
        Value::Int(int) => scalar::integer(form, *int),
        Value::Float(float) => scalar::float(form, *float),
        Value::Bool(truth) => matches!(form.verb, 't' | 'v').then(|| form.pad(truth.to_string())),
        Value::Time(time) if form.go_syntax => Some(form.pad(time.go_syntax())),
        // These types have a text of their own, which all verbs of texts take.
        Value::Time(_) | Value::Duration(_) | Value::Month(_) | Value::Weekday(_) => {
            let as_text = if form.go_syntax { None } else { scalar::text(form, &value.to_string()) };
            as_text.or_else(|| scalar::integer(form, value.whole()?))
        }
    };
    out.push_str(&made.unwrap_or_else(|| form.pad(format!("%!{}({}={value})", form.verb, value.kind()))));
    check_length(out.len())
}

/// The part before the colon of a member.
enum Key {
    None,
    Field(&'static str),
    Value(Value),
}

fn members(
    out: &mut String,
    form: &Form,
    whole: &Value,
    members: &mut dyn Iterator<Item = (Key, Value)>,
) -> Called<()> {
    let (open, close) = match whole {
        Value::Map(_) | Value::Labels(_) if !form.go_syntax => ("map[", ']'),
        Value::List(_) | Value::Samples(_) if !form.go_syntax => ("[", ']'),
        _ => ("{", '}'),
    };
    if form.go_syntax {
        out.push_str(&whole.kind().replacen('*', "&", 1));
    }
    out.push_str(open);
    for (at, (key, item)) in members.enumerate() {
        if at > 0 {
            out.push_str(if form.go_syntax { ", " } else { " " });
        }
        match &key {
            Key::None => {}
            Key::Field(name) => out.push_str(name),
            Key::Value(name) => element(out, form, name)?,
        }
        if !matches!(key, Key::None) {
            out.push(':');
        }
        element(out, form, &item)?;
    }
    out.push(close);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats() {
        let text = || Value::Text("ab".to_owned());
        for (format, values, expected) in [
            (
                "%s|%5s|%-5s|%.1s|%q|%x",
                vec![text(), text(), text(), text(), text(), text()],
                "ab|   ab|ab   |a|\"ab\"|6162",
            ),
            ("%d %05d %+d %x %#x", [7, -7, 7, 255, 255].map(Value::Int).to_vec(), "7 -0007 +7 ff 0xff"),
            (
                "%.2f %8.3f %e %g %v",
                [1.005, 2.34567, 12345.678, 1e-7, 1e21].map(Value::Float).to_vec(),
                "1.00    2.346 1.234568e+04 1e-07 1e+21",
            ),
            ("%.3g %.3g", [1234.5, 0.5].map(Value::Float).to_vec(), "1.23e+03 0.5"),
            ("100%% %t %v", vec![Value::Bool(true), Value::Nil], "100% true <nil>"),
            ("%d %s", vec![text()], "%!d(string=ab) %!s(MISSING)"),
            ("x", vec![Value::Int(1)], "x%!(EXTRA int=1)"),
            ("%[2]d %[1]s", vec![text(), Value::Int(1)], "1 ab"),
            ("%*d", vec![Value::Int(4), Value::Int(1)], "   1"),
            ("%", vec![], "%!(NOVERB)"),
        ] {
            assert_eq!(printf(format, &values).unwrap(), expected, "{format}");
        }
    }
}
