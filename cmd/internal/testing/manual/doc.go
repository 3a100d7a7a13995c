// Package manual keeps the generated parts of the manual current. A test of the documented package
// generates the text between <!-- NAME --> and <!-- end of NAME -->. Check compares it with the
// page, or rewrites it with -args -manual (make reference).
//
// Guarantees: an outdated part fails its test. The rest of the page is never changed.
//
// Not guaranteed: that the handwritten text is correct; interop/product/manual runs its commands.
//
// Concurrency: one test writes at a time; run several packages with -p 1.
package manual
