package transport

// Lent is the former name of Retained.
//
// Deprecated: Use [Retained].
const Lent = Retained
