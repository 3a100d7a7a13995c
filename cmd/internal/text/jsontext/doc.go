// Package jsontext reads JSON files as people write and save them, and explains their errors.
//
// Guarantees: Read returns standard JSON with the same line numbers as its input, or an error with
// the line and the cause, which quotes nothing of the input. It accepts byte order marks, UTF-16,
// comments and trailing commas. Explain removes Go's type names from the errors of encoding/json.
//
// Not guaranteed: other encodings. They are refused, because their characters cannot be identified.
//
// Concurrency: pure functions.
package jsontext
