//! A compiled CEL expression with a cost budget.
//!
//! The interpreter has no limits of its own. Every variable, field, literal, list element and map entry therefore
//! passes through a function that charges its size to a budget. All loops and new values depend on such values, so the
//! expression ends soon after the budget is spent or revoked.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use cel::common::ast::{CallExpr, EntryExpr, Expr, operators};
use cel::common::types::{CelBool, CelBytes, CelDouble, CelList, CelMap, CelOptional, CelString};
use cel::common::value::{CowVal, Val};
use cel::{Context, Env, ExecutionError, FunctionContext, IdedExpr, Value};

/// Names of the injected functions. An expression cannot call them by name.
const CHARGE: &str = "@pay";
const EQUALS: &str = "==";
const ORDERED: &str = "@ordered";
const ORDERINGS: [&str; 4] = [operators::LESS, operators::LESS_EQUALS, operators::GREATER, operators::GREATER_EQUALS];
/// Identifiers that are not variables: types, and the namespace of `optional.of`.
const BUILT_IN: &[&str] =
    &["bool", "bytes", "double", "int", "list", "map", "null_type", "optional", "string", "type", "uint"];
/// Maximum nesting depth for the parser.
const MAX_DEPTH: u16 = 32;
/// The fixed cost of a value in bytes, in addition to its content.
const VALUE_BYTES: usize = 64;

type Function =
    Box<dyn for<'c, 'v> Fn(&mut FunctionContext<'c, 'v>) -> Result<CowVal<'c, 'v>, ExecutionError> + Send + Sync>;

/// Counts the bytes that an expression has processed. Clones share the counter.
#[derive(Debug, Clone, Default)]
pub(super) struct Budget(Arc<AtomicUsize>);

impl Budget {
    /// The limit.
    pub(super) const BYTES: usize = 64 * 1024 * 1024;

    /// Revokes the remaining budget.
    pub(super) fn revoke(&self) {
        self.0.store(Self::BYTES, Ordering::Relaxed);
    }

    /// Whether the budget is exhausted.
    pub(super) fn is_spent(&self) -> bool {
        self.0.load(Ordering::Relaxed) >= Self::BYTES
    }

    fn charge(&self, value: &dyn Val) -> bool {
        if !self.is_spent() {
            self.0.fetch_add(size(value), Ordering::Relaxed);
        }
        !self.is_spent()
    }
}

fn size(value: &dyn Val) -> usize {
    let content = if let Some(text) = value.downcast_ref::<CelString>() {
        text.inner().len()
    } else if let Some(bytes) = value.downcast_ref::<CelBytes>() {
        bytes.inner().len()
    } else if let Some(list) = value.downcast_ref::<CelList>() {
        list.inner().iter().map(|entry| size(entry.as_ref())).sum()
    } else if let Some(map) = value.downcast_ref::<CelMap>() {
        map.inner().iter().map(|(key, entry)| size(key.inner()) + size(entry.as_ref())).sum()
    } else {
        value.downcast_ref::<CelOptional>().and_then(CelOptional::inner).map_or(0, size)
    };
    VALUE_BYTES + content
}

/// An expression over one variable.
pub(super) struct Program {
    tree: IdedExpr,
    variable: &'static str,
    context: Context<'static, 'static>,
}

impl Program {
    /// Compiles `source`. The error is worded to follow "the expression".
    pub(super) fn compile(source: &str, variable: &'static str, budget: &Budget) -> Result<Self, String> {
        let env = Arc::new(Env::stdlib());
        let mut tree = env.parser().max_recursion_depth(MAX_DEPTH).parse(source).map_err(|all| {
            let first = all.errors.first().map(|error| format!(" at {}:{}: {}", error.pos.0, error.pos.1, error.msg));
            format!("does not compile{}", first.unwrap_or_default())
        })?;
        Rewriter { bound: vec![variable.to_owned()], env: &env }.visit(&mut tree)?;
        let (mut context, budget) = (Context::with_env(env), budget.clone());
        let pay: Function = Box::new(move |call| {
            let paid = call.args.pop().filter(|value| budget.charge(value.as_ref()));
            paid.ok_or_else(|| ExecutionError::function_error(CHARGE, "the budget is exhausted"))
        });
        for (name, function) in [(CHARGE, pay), (EQUALS, Box::new(equals)), (ORDERED, Box::new(ordered))] {
            context.add_function(name, function).map_err(|error| format!("cannot be instrumented: {error}"))?;
        }
        Ok(Self { tree, variable, context })
    }

    /// Evaluates the expression with its variable bound to `value`.
    pub(super) fn run(&mut self, value: Value) -> Result<Value, ExecutionError> {
        self.context.add_variable_from_value(self.variable, value);
        self.context.resolve(&self.tree)
    }
}

/// Equality that fails on mismatched types. Otherwise `status != false` would always pass when the status is `'False'`.
fn equals<'c, 'v>(call: &mut FunctionContext<'c, 'v>) -> Result<CowVal<'c, 'v>, ExecutionError> {
    let [left, right] = call.args.as_slice() else { return Err(ExecutionError::MissingArgumentOrTarget) };
    let types = [left.get_type().name(), right.get_type().name()];
    let numbers = types.iter().all(|name| ["int", "uint", "double"].contains(name));
    // An optional is never null, even if it is empty.
    let optional = [left, right].iter().any(|value| value.as_ref().downcast_ref::<CelOptional>().is_some());
    if types[0] == types[1] || numbers || (types.contains(&"null_type") && !optional) {
        return Ok(CowVal::owned(CelBool::from(left == right)));
    }
    Err(ExecutionError::no_such_overload(EQUALS, types.map(str::to_owned).into()))
}

/// An operand of an ordering, which fails if it is NaN. Otherwise `!(failed / total > 0.5)` would pass for 0.0 / 0.0.
fn ordered<'c, 'v>(call: &mut FunctionContext<'c, 'v>) -> Result<CowVal<'c, 'v>, ExecutionError> {
    let value = call.args.pop().ok_or(ExecutionError::MissingArgumentOrTarget)?;
    if value.as_ref().downcast_ref::<CelDouble>().is_some_and(|number| number.is_nan()) {
        return Err(ExecutionError::function_error("comparison", "an operand is NaN"));
    }
    Ok(value)
}

/// Injects the budget and comparison functions into a syntax tree, and rejects unknown names.
struct Rewriter<'a> {
    bound: Vec<String>,
    env: &'a Arc<Env>,
}

impl Rewriter<'_> {
    fn visit(&mut self, tree: &mut IdedExpr) -> Result<(), String> {
        if self.visit_children(tree)? {
            wrap(tree, CHARGE);
        }
        Ok(())
    }

    fn visit_and_charge(&mut self, tree: &mut IdedExpr) -> Result<(), String> {
        self.visit_children(tree)?;
        wrap(tree, CHARGE);
        Ok(())
    }

    /// Rewrites the children of a node. Returns whether the node's own value must be charged.
    fn visit_children(&mut self, tree: &mut IdedExpr) -> Result<bool, String> {
        match &mut tree.expr {
            Expr::Literal(_) => return Ok(true),
            Expr::Ident(name) if self.bound.contains(name) => return Ok(true),
            // The interpreter recognizes a macro by the position of its accumulator. The accumulator's content is
            // already charged.
            Expr::Ident(name) if name.starts_with('@') || BUILT_IN.contains(&name.as_str()) => {}
            Expr::Ident(name) => return Err(format!("uses the unknown variable `{name}`")),
            // A field costs its own size, not that of its object.
            Expr::Select(select) => return self.visit_children(&mut select.operand),
            Expr::List(list) => list.elements.iter_mut().try_for_each(|element| self.visit_and_charge(element))?,
            Expr::Map(map) => {
                for entry in &mut map.entries {
                    if let EntryExpr::MapEntry(entry) = &mut entry.expr {
                        self.visit_and_charge(&mut entry.key)?;
                        self.visit_and_charge(&mut entry.value)?;
                    }
                }
            }
            Expr::Comprehension(each) => {
                self.visit(&mut each.iter_range)?;
                self.visit(&mut each.accu_init)?;
                let outer = self.bound.len();
                self.bound.extend(
                    [&each.iter_var, &each.accu_var].into_iter().filter(|name| !name.starts_with('@')).cloned(),
                );
                self.visit(&mut each.loop_step)?;
                self.visit(&mut each.result)?;
                self.bound.truncate(outer);
            }
            Expr::Call(call) => {
                self.check_function(call)?;
                call.target.as_deref_mut().into_iter().chain(&mut call.args).try_for_each(|part| self.visit(part))?;
                if ORDERINGS.contains(&call.func_name.as_str()) {
                    call.args.iter_mut().for_each(|operand| wrap(operand, ORDERED));
                }
                let negated = call.func_name == operators::NOT_EQUALS;
                if negated || call.func_name == operators::EQUALS {
                    call.func_name = EQUALS.to_owned();
                }
                if negated {
                    wrap(tree, operators::LOGICAL_NOT);
                }
            }
            Expr::Struct(_) | Expr::Unspecified => {
                return Err("constructs a message, which is not supported".to_owned());
            }
        }
        Ok(false)
    }

    fn check_function(&self, call: &CallExpr) -> Result<(), String> {
        let name = match call.target.as_ref().map(|target| &target.expr) {
            Some(Expr::Ident(space)) if space == "optional" => format!("optional.{}", call.func_name),
            _ => call.func_name.clone(),
        };
        if name.starts_with(char::is_alphabetic) && !self.has_function(&name) {
            return Err(format!("uses the unknown function `{name}`"));
        }
        Ok(())
    }

    fn has_function(&self, name: &str) -> bool {
        // The library reveals that a function exists only by rejecting a second one with the same name.
        Context::with_env(Arc::clone(self.env)).add_function(name, || true).is_err()
    }
}

fn wrap(tree: &mut IdedExpr, function: &str) {
    let args = vec![std::mem::take(tree)];
    tree.expr = Expr::Call(CallExpr { func_name: function.to_owned(), target: None, args });
}
