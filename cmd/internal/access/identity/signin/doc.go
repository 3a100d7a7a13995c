// Package signin is the OAuth 2 client of the web UI: the authorization code flow with PKCE, and
// the refresh of its tokens. The key sign_in of the global parameter "oauth2" configures it.
//
// Guarantees: a Flow keeps no state, so any node can finish a sign-in that another began. A code is
// redeemed only with the state and the verifier of the browser that began the sign-in, and only at
// the provider that it was sent to. No URL, cookie or error contains a token or the client's
// secret. Requests to providers are bounded in number and in time.
//
// Not guaranteed: that the page's URL is the operator's. The provider checks it against the
// registered redirect URIs.
//
// Concurrency: a Flow is safe from any goroutine.
package signin
