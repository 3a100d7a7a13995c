// Package browser runs a client library on a page in Chromium.
//
// Guarantees: the browser reaches only loopback addresses, and ends with its test.
//
// Not guaranteed: that Chromium is installed.
//
// Concurrency: each call has a browser of its own.
package browser
