// Package page is the web UI on the admin port: plain ES modules in static/ that call the HTTP API.
// static/pages.js lists the pages, and static/status.js renders the server's health verdict.
//
// Guarantees: there is no build step. Everything that a browser loads is in the binary, is below
// 200 kB as sent, and is all that the content security policy allows. Every URL is relative, so the
// UI works below any path. Names that users chose are always rendered as text. The UI computes no
// health verdict, and data that could not be refreshed is never green. static/vendor has libraries
// as their npm packages ship them; LICENSES.txt lists versions, licences and checksums.
//
// Data is loaded by useLive (live.js), and what a user starts runs in useAttempt (actions.js). Both
// report a RequestError (http.js). Whole numbers keep every digit (json.js). A dialog reads its object
// again before it saves, and refuses if the object has changed.
//
// Not guaranteed: that a dialog notices a change between that read and its own request; the names
// of the modules (only the routes after # are stable, such as #/queues/%2F/orders); browsers
// from before April 2025, which round large numbers.
//
// Concurrency: Serve may be called from any number of goroutines.
package page
