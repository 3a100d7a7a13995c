// Package manual keeps what the manual says of the code as the code has it. A part of a page between <!-- NAME --> and <!-- end of NAME -->
// is made by a test of the package that it tells about; Check compares the two, and writes the part with -args -manual (make reference).
//
// Guarantees: a page whose part is not what its test makes fails that test; all else on the page stays as people wrote it.
//
// Not guaranteed: that what people wrote beside it is true; interop/product/manual runs the commands.
//
// Concurrency: one test at a time writes; tests of several packages run in turn (-p 1).
package manual
