//! Renders the body of a webhook from a Jinja template.

use minijinja::machinery::{Token, tokenize};
use minijinja::syntax::SyntaxConfig;
use minijinja::value::Serde;
use minijinja::{AutoEscape, Environment, UndefinedBehavior};
use serde::de::IgnoredAny;
use serde_json::Value;

/// The number of instructions that a template may execute.
const FUEL: u64 = 20_000;
/// How deep the syntax tree of a template may be. minijinja limits nested brackets and blocks. But a chain of operators,
/// filters or `elif` also takes a stack frame for each link, and a long one would abort the process.
const MAX_DEPTH: usize = 500;

/// Each `{{ value }}` is inserted as JSON, so no text can break the body. A template may contain a secret, so errors
/// quote nothing from it.
pub(super) fn render(source: &str, variables: &Value) -> Result<String, String> {
    check_depth(source)?;
    let mut environment = Environment::new();
    environment.set_auto_escape_callback(|_| AutoEscape::Json);
    environment.set_undefined_behavior(UndefinedBehavior::Strict);
    environment.set_fuel(Some(FUEL));
    let body = environment
        .render_str(source, Serde(variables))
        .map_err(|error| format!("invalid template: {} on line {}", error.kind(), error.line().unwrap_or(1)))?;
    match serde_json::from_str::<IgnoredAny>(&body) {
        Ok(_) => Ok(body),
        Err(error) => Err(format!(
            "invalid template: line {} of its output is not JSON; write {{{{ text }}}} without quotes",
            error.line()
        )),
    }
}

/// Fails if the syntax tree may be too deep. Text, tags and items that only follow each other add no depth.
fn check_depth(source: &str) -> Result<(), String> {
    // The depth of the tag, and that of the tag before each open `if`.
    let (mut tag_depth, mut ifs) = (0, Vec::new());
    // The depth of the expression, and for each open bracket the depth at its start and that of its deepest item.
    let (mut depth, mut brackets) = (0, Vec::new());
    let mut is_keyword = false;

    // The parser reports the first invalid token, and reads no further.
    for (token, span) in tokenize(source, false, SyntaxConfig::default()).map_while(Result::ok) {
        match token {
            Token::Ident("if") if is_keyword => ifs.push(tag_depth),
            Token::Ident("elif") if is_keyword => tag_depth += 1,
            Token::Ident("endif") if is_keyword => tag_depth = ifs.pop().unwrap_or(tag_depth),
            Token::VariableStart | Token::BlockStart => depth = tag_depth,
            Token::ParenOpen | Token::BracketOpen | Token::BraceOpen => {
                depth += 1;
                brackets.push((depth, depth));
            }
            Token::Comma => {
                if let Some((start, deepest)) = brackets.last_mut() {
                    (*deepest, depth) = (depth.max(*deepest), *start);
                }
            }
            Token::ParenClose | Token::BracketClose | Token::BraceClose => {
                depth = brackets.pop().map_or(depth, |(_, deepest)| depth.max(deepest));
            }
            Token::Ident("not" | "and" | "or" | "if" | "is") => depth += 1,
            Token::Ident(_) | Token::Str(_) | Token::String(_) | Token::Int(_) | Token::Float(_) => {}
            _ => depth += 1,
        }
        if depth > MAX_DEPTH {
            let line = span.start_line;
            return Err(format!("invalid template: more than {MAX_DEPTH} operators or branches nest on line {line}"));
        }
        is_keyword = matches!(token, Token::BlockStart);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Each way to nest, this many times.
    fn chains(links: usize) -> Vec<String> {
        let expressions = [
            ("1", " + 1", ""),
            ("n", " + n", ""),
            ("n", " ~ '}}'", ""),
            ("n", " or n", ""),
            ("n", " and n", ""),
            ("n", "|abs", ""),
            ("n", " is defined", ""),
            ("n", " if n", ""),
            ("'a'", "[0]", ""),
            ("", "0 if n == 0 else ", "n"),
            ("", "not ", "n"),
            ("", "- ", "n"),
        ];
        let tag = |(start, link, end): (&str, &str, &str)| format!("{{{{ {start}{}{end} }}}}", link.repeat(links));
        let mut all = expressions.map(tag).to_vec();
        all.push(format!("{{% if not n %}}{}{{% endif %}}1", "{% elif n %}{% if n %}{% endif %}".repeat(links)));
        all
    }

    /// Renders on a stack as small as that of the service's threads.
    fn render_in_service(source: &str) -> Result<String, String> {
        std::thread::scope(|scope| {
            let thread = std::thread::Builder::new().stack_size(2 * 1024 * 1024);
            let rendering = thread.spawn_scoped(scope, || render(source, &json!({"n": 1})));
            rendering.expect("a thread").join().expect("no panic")
        })
    }

    #[test]
    fn an_absurdly_deep_template_is_refused() {
        // Each list has a chain within the limit, in an item that is not its last.
        let in_lists = format!("{{{{ {}1{} }}}}", "[".repeat(40), format!("{}, 0]", " + 1".repeat(400)).repeat(40));
        for source in chains(10_000).into_iter().chain([in_lists]) {
            let expected = "invalid template: more than 500 operators or branches nest on line 1";
            assert_eq!(render_in_service(&source), Err(expected.to_owned()), "{}", &source[..40]);
        }
    }

    #[test]
    fn the_deepest_templates_fit_on_the_stack() {
        for (index, source) in chains(MAX_DEPTH - 5).iter().enumerate() {
            // One chain has two operators in each link.
            let source = if check_depth(source).is_ok() { source } else { &chains(MAX_DEPTH / 2 - 5)[index] };
            assert_eq!(render_in_service(source).err(), None, "{}", &source[..40]);
        }
        let nested = format!("{{{{ {}n{} }}}}", "[".repeat(MAX_DEPTH - 5), "]".repeat(MAX_DEPTH - 5));
        assert_eq!(render_in_service(&nested), Err("invalid template: syntax error on line 1".to_owned()));
    }

    #[test]
    fn a_long_template_is_not_deep() {
        let rows = [
            format!("[{}0]", "{{ n + 1 }}, ".repeat(2_000)),
            format!("[{}0]", "{% if not n %}0{% elif n %}1{% endif %}, ".repeat(1_000)),
            format!("{{{{ [{}] }}}}", "{'a': (n + 1)|abs}, ".repeat(1_000)),
            format!("{{{{ '{}' }}}}", "a + b. ".repeat(10_000)),
            format!("\"{}\"", "a + b. ".repeat(10_000)),
        ];
        for source in rows {
            assert_eq!(render_in_service(&source).err(), None, "{}", &source[..40]);
        }
    }
}
