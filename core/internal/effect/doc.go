// Package effect has the actions that the state machine requires of a node, and their encodings. Package core exports its types.
//
// Guarantees: the encoding of CodeStored is part of the stored format, and never changes.
//
// Not guaranteed: that the other encodings stay the same beyond two successive releases.
//
// Concurrency: none.
package effect
