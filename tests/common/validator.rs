//! Validates documents against a JSON Schema.

use serde_json::Value as Json;

/// A compiled JSON Schema.
pub struct Validator(boon::Schemas, boon::SchemaIndex);

impl Validator {
    /// Compiles `schema`, which also checks it against the meta-schema of its draft.
    pub fn new(schema: Json) -> Self {
        let (mut schemas, mut compiler) = (boon::Schemas::new(), boon::Compiler::new());
        compiler.add_resource("schema.json", schema).unwrap();
        let index = compiler.compile("schema.json", &mut schemas).unwrap_or_else(|error| panic!("{error:#}"));
        Validator(schemas, index)
    }

    /// What is wrong with `document`, if anything.
    pub fn error(&self, document: &Json) -> Option<String> {
        self.0.validate(document, self.1).err().map(|error| format!("{error:#}"))
    }

    pub fn is_valid(&self, document: &Json) -> bool {
        self.error(document).is_none()
    }
}
