//! Function bodies: turns the operand stack into expressions, and blocks into labels.
//!
//! Invariant: an expression on the operand stack has no effect. It is saved in a variable before
//! the next statement, which could change its value.
//!
//! LLVM passes no operands between blocks, and allocates one frame per function.
//! Other code is refused.

use wasmparser::{BlockType, BrTable, FunctionBody, MemArg, Operator, OperatorsReader};

use crate::Result;
use crate::expression::{self, Access, Type};
use crate::object::{Address, Function, Object, Signature, at};

/// Returns the declaration of a function, without its semicolon.
pub(crate) fn head(function: &Function<'_>) -> String {
    let Function { name, signature, .. } = function;
    let parameters = signature.parameters.iter().enumerate();
    let parameters = parameter_list(parameters.map(|(index, ty)| format!("{ty} v{index}")));
    format!("OUTLINED static {} {name}({parameters})", signature.result_name())
}

/// Returns the lines between the braces of a function.
pub(crate) fn translate(
    object: &Object<'_>,
    function: &Function<'_>,
    body: &FunctionBody<'_>,
) -> Result<String> {
    let mut translator = Translator {
        object,
        signature: &function.signature,
        variables: function.signature.parameters.clone(),
        frame_bytes: None,
        stack_local: None,
        operands: Vec::new(),
        blocks: Vec::new(),
        statements: Vec::new(),
    };
    for locals in body.get_locals_reader()? {
        let (count, declared) = locals?;
        translator.variables.extend(std::iter::repeat_n(Type::of(declared)?, count as usize));
    }
    let mut reader = body.get_operators_reader()?;
    while !reader.eof() {
        translator.translate_next(&mut reader)?;
    }
    Ok(translator.finish())
}

struct Operand {
    ty: Type,
    /// An expression that binds at least as tightly as a cast.
    text: String,
    /// Whether no statement can change the value.
    is_fixed: bool,
}

struct Block {
    label: String,
    /// A loop has its label at the start, and another block at the end.
    is_loop: bool,
    /// Whether a branch to the label would carry an operand.
    takes_operand: bool,
}

struct Translator<'a> {
    object: &'a Object<'a>,
    signature: &'a Signature,
    /// Parameters, locals, and saved operands.
    variables: Vec<Type>,
    frame_bytes: Option<u32>,
    /// The local that holds the stack pointer of the caller.
    stack_local: Option<u32>,
    operands: Vec<Operand>,
    blocks: Vec<Block>,
    statements: Vec<String>,
}

impl Translator<'_> {
    fn translate_next(&mut self, reader: &mut OperatorsReader<'_>) -> Result<()> {
        let (operator, start) = reader.read_with_offset()?;
        if self.allocate_frame(&operator)? {
            return Ok(());
        }
        let relocation = self.object.addresses(start..reader.original_position()).next();
        let address = relocation.map(|(_, address)| address_text(address));
        if let Some((ty, pattern)) = expression::computation(&operator) {
            let text = self.fill(pattern)?;
            self.push(ty, text);
            return Ok(());
        }
        if let Some((access, memarg)) = expression::access(&operator) {
            return self.access(&access, memarg, address);
        }
        match operator {
            Operator::I32Const { value } => {
                let text = address.unwrap_or_else(|| format!("{}u", value.cast_unsigned()));
                self.push_fixed(Type::U32, text);
            }
            Operator::I64Const { value } => {
                self.push_fixed(Type::U64, format!("{}ull", value.cast_unsigned()));
            }
            Operator::LocalGet { local_index } => self.push_variable(local_index)?,
            Operator::LocalSet { local_index } => self.assign(local_index)?,
            Operator::LocalTee { local_index } => {
                self.assign(local_index)?;
                self.push_variable(local_index)?;
            }
            // The C compiler moves the stack pointer.
            Operator::GlobalSet { .. } | Operator::Drop => drop(self.pop()?),
            Operator::Select => {
                let condition = self.pop()?.text;
                let Operand { ty, text: otherwise, .. } = self.pop()?;
                let chosen = self.pop()?.text;
                self.push(ty, format!("({condition} != 0 ? {chosen} : {otherwise})"));
            }
            Operator::MemoryCopy { .. } => self.emit("copy(@, @, @);")?,
            Operator::MemoryFill { .. } => self.emit("fill(@, @, @);")?,
            Operator::Call { function_index } => {
                let callee = at(&self.object.functions, function_index)?;
                self.call(&callee.name, &callee.signature)?;
            }
            Operator::CallIndirect { type_index, .. } => {
                let signature = at(&self.object.signatures, type_index)?;
                let parameters = parameter_list(signature.parameters.iter().map(Type::to_string));
                let result = signature.result_name();
                let callee = self.fill(&format!("(({result} (*)({parameters}))@)"))?;
                self.call(&callee, signature)?;
            }
            other => self.translate_control(other, start)?,
        }
        Ok(())
    }

    fn translate_control(&mut self, operator: Operator<'_>, position: usize) -> Result<()> {
        let label = format!("label{position}");
        match operator {
            Operator::Block { blockty } => {
                let takes_operand = blockty != BlockType::Empty;
                self.blocks.push(Block { label, is_loop: false, takes_operand });
            }
            Operator::Loop { .. } => {
                self.emit(&format!("{label}:;"))?;
                self.blocks.push(Block { label, is_loop: true, takes_operand: false });
            }
            Operator::End => match self.blocks.pop() {
                Some(Block { is_loop: true, .. }) => {}
                Some(Block { label, .. }) => self.emit(&format!("{label}:;"))?,
                // A valid function lacks its result only if its end is unreachable.
                None if self.signature.result.is_some() && self.operands.is_empty() => {
                    self.emit("HALT;")?;
                }
                None => self.leave()?,
            },
            Operator::Br { relative_depth } => self.emit(&self.jump(relative_depth)?)?,
            Operator::BrIf { relative_depth } => {
                self.emit(&format!("if (@ != 0) {}", self.jump(relative_depth)?))?;
            }
            Operator::BrTable { targets } => self.switch(&targets)?,
            Operator::Return => self.leave()?,
            Operator::Unreachable => self.emit("HALT;")?,
            other => return Err(format!("unknown instruction {other:?}").into()),
        }
        if self.operands.is_empty() { Ok(()) } else { Err(CROSSING.into()) }
    }

    fn access(&mut self, access: &Access, memarg: MemArg, address: Option<String>) -> Result<()> {
        let offset = address.unwrap_or_else(|| format!("{}u", memarg.offset));
        let width = expression::width(memarg);
        match *access {
            Access::Load(ty, sign) => {
                let text = self.fill(&format!("({ty}){sign}load{width}(@ + {offset})"))?;
                self.push(ty, text);
                Ok(())
            }
            Access::Store => self.emit(&format!("store{width}(@ + {offset}, @);")),
        }
    }

    /// Follows the stack pointer to the subtraction that allocates the frame. Returns whether the
    /// instruction belongs to that allocation.
    fn allocate_frame(&mut self, operator: &Operator<'_>) -> Result<bool> {
        match (operator, self.operands.as_slice()) {
            // The stack pointer is the only global.
            (Operator::GlobalGet { .. }, _) => self.push_fixed(Type::U32, STACK_POINTER.to_owned()),
            (&Operator::LocalGet { local_index }, _) if self.stack_local == Some(local_index) => {
                self.push_fixed(Type::U32, STACK_POINTER.to_owned());
            }
            (&Operator::LocalSet { local_index }, [.., top]) if top.text == STACK_POINTER => {
                self.stack_local = Some(local_index);
                self.operands.pop();
            }
            (Operator::I32Sub, [.., base, _])
                if base.text == STACK_POINTER && self.frame_bytes.is_none() =>
            {
                let bytes = self.pop()?.text.trim_end_matches('u').parse();
                self.frame_bytes = Some(bytes.map_err(|_| UNKNOWN_FRAME)?);
                self.operands.pop();
                self.push_fixed(Type::U32, "frame".to_owned());
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    fn assign(&mut self, index: u32) -> Result<()> {
        self.stack_local.take_if(|local| *local == index);
        self.emit(&format!("v{index} = @;"))
    }

    fn call(&mut self, callee: &str, signature: &Signature) -> Result<()> {
        let call = format!("{callee}({})", vec!["@"; signature.parameters.len()].join(", "));
        let Some(ty) = signature.result else {
            return self.emit(&format!("{call};"));
        };
        let result = self.add_variable(ty);
        self.emit(&format!("{result} = {call};"))?;
        self.push_fixed(ty, result);
        Ok(())
    }

    fn switch(&mut self, table: &BrTable<'_>) -> Result<()> {
        self.emit("switch (@) {")?;
        for (case, depth) in table.targets().enumerate() {
            self.emit(&format!("case {case}: {}", self.jump(depth?)?))?;
        }
        self.emit(&format!("default: {}", self.jump(table.default())?))?;
        self.emit("}")
    }

    fn jump(&self, depth: u32) -> Result<String> {
        match self.blocks.iter().nth_back(depth as usize) {
            Some(Block { label, takes_operand: false, .. }) => Ok(format!("goto {label};")),
            _ => Err(CROSSING.into()),
        }
    }

    fn leave(&mut self) -> Result<()> {
        self.emit("KEEP_STORES;")?;
        self.emit(if self.signature.result.is_some() { "return @;" } else { "return;" })
    }

    /// Adds a statement, which consumes one operand for each `@`.
    fn emit(&mut self, pattern: &str) -> Result<()> {
        let statement = self.fill(pattern)?;
        for Operand { ty, mut text, is_fixed } in std::mem::take(&mut self.operands) {
            if !is_fixed {
                let saved = self.add_variable(ty);
                self.statements.push(format!("{saved} = {text};"));
                text = saved;
            }
            self.push_fixed(ty, text);
        }
        self.statements.push(statement);
        Ok(())
    }

    /// Replaces each `@` by an operand. The last one gets the top of the stack.
    fn fill(&mut self, pattern: &str) -> Result<String> {
        let mut text = pattern.to_owned();
        for (position, _) in pattern.rmatch_indices('@') {
            text.replace_range(position..=position, &self.pop()?.text);
        }
        Ok(text)
    }

    fn add_variable(&mut self, ty: Type) -> String {
        self.variables.push(ty);
        format!("v{}", self.variables.len() - 1)
    }

    fn push_variable(&mut self, index: u32) -> Result<()> {
        self.push(*at(&self.variables, index)?, format!("v{index}"));
        Ok(())
    }

    fn push(&mut self, ty: Type, text: String) {
        self.operands.push(Operand { ty, text, is_fixed: false });
    }

    fn push_fixed(&mut self, ty: Type, text: String) {
        self.operands.push(Operand { ty, text, is_fixed: true });
    }

    fn pop(&mut self) -> Result<Operand> {
        let operand = self.operands.pop().ok_or(CROSSING)?;
        if operand.text == STACK_POINTER { Err(UNKNOWN_FRAME.into()) } else { Ok(operand) }
    }

    fn finish(self) -> String {
        let frame = self.frame_bytes.map(|bytes| format!("FRAME({bytes});"));
        let locals = self.variables.iter().enumerate().skip(self.signature.parameters.len());
        let locals = locals.map(|(index, ty)| format!("{ty} v{index} = 0;"));
        locals.chain(frame).chain(self.statements).map(|line| format!("    {line}\n")).collect()
    }
}

/// Text of an operand that has no equivalent in C.
const STACK_POINTER: &str = "stack pointer";
const UNKNOWN_FRAME: &str = "the frame has no fixed size, or an alignment above 16 bytes";
const CROSSING: &str = "an operand crosses the border of a block";

fn address_text(address: &Address) -> String {
    match address {
        Address::Function(name) => format!("(u32){name}"),
        Address::Constant { segment, offset } => {
            format!("((u32)&constant{segment} + (u32){offset})")
        }
    }
}

fn parameter_list(parameters: impl Iterator<Item = String>) -> String {
    let list = Vec::from_iter(parameters).join(", ");
    if list.is_empty() { "void".to_owned() } else { list }
}
