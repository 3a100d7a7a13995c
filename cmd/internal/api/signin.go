package api

// SignInOption is one row of GET /api/sign-in: a provider at which users of the web UI can sign in.
type SignInOption struct {
	ID    string `json:"id"` // the resource server's id
	Label string `json:"label"`
}

// SignIn is the body of POST /api/sign-in.
type SignIn struct {
	ID   string `json:"id"`
	Page string `json:"page"` // the URL of the web UI, as the browser has it
}

// Redirect tells the web UI to which page of a provider to send the browser.
type Redirect struct {
	URL string `json:"url"`
}
