// Package jsontable converts between AMQP field tables and the JSON of the admin API and of
// definitions files.
//
// Guarantees: Decode returns the values that Encode read: objects, lists, strings, booleans, null,
// 64-bit integers and doubles. Encode sorts keys, and enforces the limits of package message.
//
// Not guaranteed: types that JSON does not have. Byte arrays become base64, timestamps RFC 3339,
// and small integers 64-bit integers. Survives reports whether a table converts without loss.
//
// Concurrency: plain functions.
package jsontable
