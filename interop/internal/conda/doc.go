// Package conda installs servers from conda-forge for black-box tests. It needs micromamba.
//
// Guarantees: it installs only into the user's cache directory, and only if the program is missing.
//
// Not guaranteed: that an interrupted installation is repaired.
//
// Concurrency: two processes must not install the same environment at once.
package conda
