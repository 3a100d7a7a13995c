//go:build interop

package page

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/understudy-mq/understudy/interop/internal/keycloak"
)

const realm = `{"realm": "shop", "enabled": true, "accessTokenLifespan": 10, "revokeRefreshToken": true,
	"clients": [{"clientId": "mq"}, {"clientId": "mq-ui", "secret": %q, "redirectUris": ["%s*"], "attributes": {"pkce.code.challenge.method": "S256"}}],
	"users": [{"username": "alice", "enabled": true, "firstName": "A", "lastName": "B", "email": "alice@example.org",
		"credentials": [{"value": "secret"}], "clientRoles": {"mq": ["tag:monitoring", "read:*/*"]}}]}`

func TestChromiumSignsInAtKeycloakBehindABalancerAndHasNoToken(t *testing.T) {
	k := keycloak.Start(t)
	b := balance(t, 3)
	create := exec.Command(k.Kcadm, "create", "realms", "-f", "-", "--no-config", "--server", k.URL,
		"--realm", "master", "--user", "admin", "--password", "admin")
	create.Stdin = strings.NewReader(fmt.Sprintf(realm, clientSecret, b.url))
	if out, err := create.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	b.setRules(fmt.Sprintf(`{"issuer":"%s/realms/shop","resource_server_id":"mq","scope_prefix":"","additional_scopes_key":"resource_access.mq.roles",
		"preferred_username_claims":["preferred_username"],"sign_in":{"client_id":"mq-ui","client_secret":%q,"label":"Keycloak"}}`, k.URL, clientSecret))

	tab := open(t, b.url+"?sign-in=denied#/exchanges")
	tab.shows("Log in with Keycloak", "refused the sign-in")
	for _, l := range appearances {
		tab.as(l)
		tab.picture("sign-in-" + l.name)
	}
	tab.as(appearances[0])
	tab.follow("Log in with Keycloak")
	tab.do(chromedp.WaitVisible(chromedp.CSS(`#kc-login`)), chromedp.SetValue(chromedp.CSS(`#username`), "alice"),
		chromedp.SendKeys(chromedp.CSS(`#password`), "secret"+kb.Enter))
	tab.shows("alice", "amq.topic")
	b.Node(1).Kill9()
	<-time.After(25 * time.Second) // two lifetimes of a token, while the page polls the other nodes
	tab.visit("queues")
	tab.shows("alice", "Log out")
	tab.hasNoToken() // the balancer has searched every answer of the nodes

	tab.follow("Log out")
	tab.do(chromedp.Click(chromedp.CSS(`#kc-logout`), chromedp.NodeVisible))
	tab.follow("Log in with Keycloak")
	tab.do(chromedp.WaitVisible(chromedp.CSS(`#kc-login`))) // Keycloak's session has ended too
}
