// Package jsontable is AMQP field tables as the JSON of the admin API and of definitions files.
//
// Guarantees: what Encode has read Decode gives back: objects, lists, texts, truth values, null, whole numbers of 64 bits and
// doubles. Encode's tables keep to the limits of package message, and have their keys in order.
//
// Not guaranteed: types that JSON has not. Byte arrays become base64, timestamps RFC 3339, and small
// integers 64 bits. Survives reports whether a table loses anything.
//
// Concurrency: plain functions.
package jsontable
