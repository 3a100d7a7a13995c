package manual

import (
	"os"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/slapd"
)

// prerequisite starts the other servers that a page assumes, and returns a function that tells a
// shell about them.
type prerequisite func(*testing.T) func(*shell)

// prerequisites maps a page of the manual to the function that starts the servers that it needs.
var prerequisites = map[string]prerequisite{"ldap": startDirectory}

// keycloakSection runs only with the build tag interop. Without it, its flags are checked.
const keycloakSection = "keycloak"

// partition returns a page with the blocks that satisfy a condition, and a page with the others.
func partition(p *page, satisfies func(*block) bool) (selected, others *page) {
	selected, others = &page{}, &page{}
	for _, b := range p.blocks {
		if satisfies(b) {
			selected.blocks = append(selected.blocks, b)
		} else {
			others.blocks = append(others.blocks, b)
		}
	}
	return selected, others
}

func needsKeycloak(b *block) bool { return b.section == keycloakSection }

// startDirectory starts OpenLDAP with alice in the group shop, by way of another group.
func startDirectory(t *testing.T) func(*shell) {
	d := slapd.Start(t, slapd.Person("alice", "secret"),
		slapd.Group("checkout", slapd.PersonDN("alice")), slapd.Group("shop", slapd.GroupDN("checkout")))
	ca, err := os.ReadFile(d.CA)
	if err != nil {
		t.Fatal(err)
	}
	return func(s *shell) {
		s.servers = [][2]string{{"ldaps://ldap1.example.org", d.LDAPS}, {"ldaps://ldap2.example.org", d.URL}}
		s.file("ldap-ca.pem", string(ca))
		s.file("ldap-password", slapd.BindPassword+"\n")
	}
}
