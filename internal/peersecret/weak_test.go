package peersecret

import "testing"

func TestSecretsFromExamplesAreWeak(t *testing.T) {
	for secret, want := range map[string]bool{
		"a": true, "secret": true, "secret cookie here": true, "SWQOKODSQALRPCLNMEQG": true, "aaaaaaaaaaaaaaaaaaaaaaaa": true,
		"my-super-secret-erlang-cookie-123": true, "QHZKWMRTXBVNPLDJ": false, "9f86d081884c7d659a2feaa0c55ad015": false,
	} {
		if IsWeak(secret) != want {
			t.Errorf("IsWeak(%q) is not %v", secret, want)
		}
	}
}
