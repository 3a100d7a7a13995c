//go:build interop

package manual

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/keycloak"
)

func TestTheKeycloakSectionDoesWhatItSays(t *testing.T) {
	all, err := pages()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { save(t, all["oauth"]) })
	section, _ := partition(all["oauth"], needsKeycloak)
	if len(section.blocks) == 0 {
		t.Fatalf("oauth.md has no commands in the section %s", keycloakSection)
	}
	follow(t, section, startKeycloak)
}

func startKeycloak(t *testing.T) func(*shell) {
	k := keycloak.Start(t)
	return func(s *shell) {
		s.servers = [][2]string{{"https://sso.example.org", k.URL}}
		// Java does not take the home directory, where kcadm.sh keeps its login, from HOME.
		s.send(fmt.Sprintf("export PATH=%q:$PATH KC_OPTS=-Duser.home=$HOME", filepath.Dir(k.Kcadm)))
		s.run("kcadm.sh config credentials --server https://sso.example.org --realm master --user admin --password admin", localhost)
	}
}
