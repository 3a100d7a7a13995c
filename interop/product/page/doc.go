// Package page tests the web UI, and AMQP over WebSocket, in a real browser (chromium on the PATH)
// against real nodes.
//
// Guarantees: the browser reaches only this host. An exception, a console error, a violation of the
// content security policy or a JavaScript dialog fails the test. The browser's sandbox is disabled
// only for root.
//
// Not guaranteed: anything about other browsers.
//
// Concurrency: a tab belongs to one test.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package page
