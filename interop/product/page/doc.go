// Package page drives the web page of the admin port in a real browser (chromium on the PATH) against real nodes.
//
// Guarantees: the browser reaches nothing but this machine. Whatever it complains of (an exception, an error in its console, a breach of
// the page's security policy, a dialog) fails the test. Its own sandbox is off for root alone.
//
// Not guaranteed: anything about other browsers.
//
// Concurrency: a tab belongs to one test.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package page
