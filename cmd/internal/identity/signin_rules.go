package identity

// SignIn configures the web UI's single sign-on.
type SignIn struct{}

// check returns an error if the settings are invalid. The other rules are valid.
func (s *SignIn) check(*Rules) error { return nil }
