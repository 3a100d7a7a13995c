package page

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/oidc"
)

// balancer serves a cluster's web UI below /mq/, and sends each request to the next node. Its
// address is another site than the providers', so that a browser applies its rules for cross-site
// cookies.
type balancer struct {
	url string
	t   *testing.T
	*harness.Cluster
}

// jwt matches a signed token.
var jwt = regexp.MustCompile(`eyJ[\w-]+\.eyJ[\w-]+\.`)

const clientSecret = "secret of the web UI"

// balance starts a cluster behind a balancer. A token in an answer or in a log fails the test.
func balance(t *testing.T, nodes int) *balancer {
	b := &balancer{t: t, Cluster: harness.Start(t, harness.Options{Nodes: nodes, Args: []string{"--groups=1", "--log-level=debug"}})}
	var turn atomic.Int64
	server := httptest.NewUnstartedServer(http.StripPrefix("/mq", &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			running := b.Running()
			r.SetURL(&url.URL{Scheme: "http", Host: running[int(turn.Add(1))%len(running)].Admin})
			r.SetXForwarded()
		},
		ModifyResponse: func(r *http.Response) error {
			text, err := httputil.DumpResponse(r, true)
			b.noSecretIn("the answer to "+r.Request.URL.Path, text)
			return err
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) },
	}))
	_ = server.Listener.Close()
	var err error
	if server.Listener, err = net.Listen("tcp", "127.0.0.2:0"); err != nil {
		t.Fatal(err)
	}
	server.Start()
	t.Cleanup(func() {
		server.Close()
		for _, n := range b.Members() {
			text, _ := os.ReadFile(n.Log)
			b.noSecretIn("a node's log", text)
		}
	})
	b.url = server.URL + "/mq/"
	return b
}

func (b *balancer) noSecretIn(place string, text []byte) {
	if jwt.Match(text) || bytes.Contains(text, []byte(clientSecret)) || bytes.Contains(text, []byte(`refresh"`)) {
		b.t.Errorf("a token or the client's secret is in %s", place)
	}
}

// setRules sets the parameter oauth2, and waits until every node has it.
func (b *balancer) setRules(rules string) {
	b.t.Helper()
	label := regexp.MustCompile(`"label":"[^"]*"`).FindString(rules)
	err := harness.Await(harness.Timeout, func(ctx context.Context) error {
		if err := b.Running()[0].Put(ctx, "/api/global-parameters/oauth2", `{"value":`+rules+`}`); err != nil {
			return err
		}
		for _, n := range b.Running() {
			if text, err := n.Do(ctx, "GET", "/api/sign-in", nil); err != nil || !strings.Contains(string(text), label) {
				return fmt.Errorf("node %d offers %s (%v)", n.ID, text, err)
			}
		}
		return nil
	})
	if err != nil {
		b.t.Fatal(err)
	}
}

const scopes = "rabbitmq.tag:monitoring rabbitmq.read:*/*"

// startProvider starts oidc-provider with three clients. It issues a new refresh token at each
// refresh of the public ones, and ends the grant if an old one is used.
func (b *balancer) startProvider() *oidc.Provider {
	redirects := []string{b.url + "api/signed-in"}
	return oidc.Start(b.t, oidc.Options{
		Clients: []oidc.Client{
			{ID: "confidential", Secret: clientSecret, Scope: scopes, Seconds: 3600, Redirects: redirects},
			{ID: "brief", Scope: scopes, Seconds: 3, Redirects: redirects},
			{ID: "untagged", Scope: "rabbitmq.read:*/*", Seconds: 3600, Redirects: redirects},
		},
	})
}

func (b *balancer) use(p *oidc.Provider, client string) {
	b.t.Helper()
	more := ""
	if client == "confidential" {
		more = `,"client_secret":"` + clientSecret + `"`
	}
	b.setRules(strings.TrimSuffix(p.Rules(), "}") + fmt.Sprintf(`,"sign_in":[{"client_id":%[1]q,"label":%[1]q,"scopes":"openid %s"%s}]}`,
		client, scopes, more))
}

// visitor is an HTTP client with cookies. It does not follow the provider's redirect to the node.
type visitor struct {
	*balancer
	client *http.Client
}

func (b *balancer) visitor() *visitor {
	jar, _ := cookiejar.New(nil)
	return &visitor{b, &http.Client{Jar: jar, Timeout: timeout, CheckRedirect: func(r *http.Request, _ []*http.Request) error {
		if strings.HasPrefix(r.URL.String(), b.url) {
			return http.ErrUseLastResponse
		}
		return nil
	}}}
}

func (v *visitor) send(method, address, kind, body string) (*http.Response, string) {
	r, err := http.NewRequest(method, address, strings.NewReader(body))
	if err != nil {
		panic(err)
	}
	r.Header = http.Header{"Understudy-Page": {"1"}, "Content-Type": {kind}}
	answer, err := v.client.Do(r)
	if err != nil {
		v.t.Error(err)
		return &http.Response{Request: r}, ""
	}
	defer answer.Body.Close()
	text, _ := io.ReadAll(answer.Body)
	return answer, string(text)
}

func (v *visitor) call(method, path, body string) (int, string) {
	answer, text := v.send(method, v.url+"api/"+path, "application/json", body)
	return answer.StatusCode, text
}

// expect repeats an HTTP request until the response has the given status and contains part. A GET
// must get that response from every node.
func (v *visitor) expect(status int, method, path, body, part string) (text string) {
	v.t.Helper()
	calls := 1
	if method == "GET" {
		calls = len(v.Members())
	}
	err := harness.Await(harness.Timeout, func(context.Context) error {
		for range calls {
			got := 0
			if got, text = v.call(method, path, body); got != status || !strings.Contains(text, part) {
				return fmt.Errorf("%s %s: %d %s, want %d with %q", method, path, got, text, status, part)
			}
		}
		return nil
	})
	if err != nil {
		v.t.Fatal(err)
	}
	return text
}

// authorize signs in at the provider, and returns the URL to which the provider redirects.
func (v *visitor) authorize(user string) string {
	v.t.Helper()
	var to struct{ URL string }
	if err := json.Unmarshal([]byte(v.expect(200, "POST", "sign-in", `{"id":"rabbitmq","page":"`+v.url+`#/queues"}`,
		"code_challenge_method=S256")), &to); err != nil {
		v.t.Fatal(err)
	}
	answer, text := v.send("GET", to.URL, "", "")
	for _, prompt := range []string{"login", "consent"} { // the provider may remember either
		if strings.Contains(text, `name="prompt" value="`+prompt) {
			answer, text = v.send("POST", answer.Request.URL.String(),
				"application/x-www-form-urlencoded", "password=x&login="+user+"&prompt="+prompt)
		}
	}
	if answer.Header.Get("Location") == "" {
		v.t.Fatalf("the provider answers %s: %s", answer.Status, text)
	}
	return answer.Header.Get("Location")
}

// finish follows the provider's redirect, and checks where the node leads from there.
func (v *visitor) finish(callback, want string) {
	v.t.Helper()
	if answer, text := v.send("GET", callback, "", ""); answer.Header.Get("Location") != want {
		v.t.Fatalf("the node answers %s %q %s, want %q", answer.Status, answer.Header.Get("Location"), text, want)
	}
}

func TestSingleSignOnBehindABalancer(t *testing.T) {
	t.Parallel()
	b := balance(t, 3)
	p := b.startProvider()
	b.visitor().expect(200, "GET", "sign-in", "", "[]")
	b.use(p, "confidential")
	t.Run("in a browser", func(t *testing.T) { signInWithChromium(t, b) })

	alice := b.visitor()
	callback := alice.authorize("alice")
	// Another user's code, a wrong state and a missing state are refused, without using up the code.
	other := b.visitor()
	other.finish(callback, "../?sign-in=expired")
	otherState := regexp.MustCompile(`state=\w+`).FindString(other.authorize("mallory"))
	other.finish(callback, "../?sign-in=expired")
	alice.finish(strings.Replace(callback, "state=", "x=", 1), "../?sign-in=expired")
	alice.finish(callback, "../#/queues")
	alice.finish(callback, "../?sign-in=expired")
	alice.expect(200, "GET", "whoami", "", `"name":"alice","tags":["monitoring"]`)
	alice.expect(403, "PUT", "queues/%2F/orders", "{}", "")
	alice.expect(200, "GET", "auth", "", `"oauth_enabled":true`)
	// PKCE: a stolen code is useless with the thief's own state.
	other.finish(regexp.MustCompile(`state=\w+`).ReplaceAllString(b.visitor().authorize("bob"), otherState), "../?sign-in=denied#/queues")
	other.finish(strings.Replace(other.authorize("mallory"), "iss=", "iss=x", 1), "../?sign-in=refused#/queues")
	other.finish(strings.Replace(other.authorize("mallory"), "code=", "error=access_denied&x=", 1), "../?sign-in=denied#/queues")
	other.expect(401, "GET", "whoami", "", "")
	for _, page := range []string{
		"", "javascript:x/", "http://a", "http://u@a/", "http://a/?b/", "http://a/\\r\\n/", "http://a/" + strings.Repeat("b/", 1000),
	} {
		other.expect(400, "POST", "sign-in", `{"id":"rabbitmq","page":"`+page+`"}`, "not the URL of the web UI")
	}
	other.expect(400, "POST", "sign-in", `{"id":"other","page":"`+b.url+`"}`, "no sign_in")

	// A node that has restarted gets the login from the others, and a logout reaches all.
	b.Node(1).Kill9()
	if err := b.Node(1).Start(); err != nil || b.WaitReady(harness.Timeout) != nil {
		t.Fatalf("the node has not restarted: %v", err)
	}
	alice.expect(200, "GET", "whoami", "", "alice")
	address, _ := url.Parse(b.url + "api/login")
	cookies := alice.client.Jar.Cookies(address)
	alice.expect(200, "DELETE", "login", "", p.Issuer+"/session/end?client_id=confidential")
	alice.client.Jar.SetCookies(address, cookies)
	alice.expect(401, "GET", "whoami", "", "")

	refreshes(t, b, p)

	b.use(p, "untagged")
	other.finish(other.authorize("mallory"), "../?sign-in=untagged#/queues")
	callback = other.authorize("mallory")
	p.Set(oidc.Down)
	other.finish(callback, "../?sign-in=unavailable#/queues")
	b.use(p, "confidential") // with new rules, the nodes ask for the provider's endpoints at once
	other.expect(503, "POST", "sign-in", `{"id":"rabbitmq","page":"`+b.url+`"}`, "provider is unavailable")
}

func signInWithChromium(t *testing.T, b *balancer) {
	tab := open(t, b.url+"#/exchanges")
	tab.shows("Log in with confidential")
	tab.picture("sign-in")
	tab.follow("Log in with confidential")
	tab.do(chromedp.WaitVisible(chromedp.CSS(`input[name=login]`)), chromedp.SetValue(chromedp.CSS(`input[name=login]`), "carol"),
		chromedp.SendKeys(chromedp.CSS(`input[name=password]`), "x"+kb.Enter))
	tab.follow("Continue")
	tab.shows("carol", "amq.topic") // the page that was requested
	tab.hasNoToken()
}

// hasNoToken searches all that the page's site has stored in the browser.
func (b *tab) hasNoToken() {
	b.t.Helper()
	const script = `(async () => JSON.stringify([document.cookie, localStorage.length, sessionStorage.length, (await indexedDB.databases()).length, location.search]))()`
	if stored := ask(b, chromedp.Evaluate[string](script, chromedp.EvalAwaitPromise)); stored != `["",0,0,0,""]` {
		b.t.Errorf("scripts can read %s", stored)
	}
}

// refreshes checks that a login outlives its token until the provider stops refreshing it. Requests
// reach all nodes at once after each expiry, and the provider ends the login if two of them
// refresh.
func refreshes(t *testing.T, b *balancer, p *oidc.Provider) {
	b.use(p, "brief")
	var alice *visitor
	for attempt := 1; ; attempt++ {
		alice = b.visitor()
		began := time.Now()
		alice.send("GET", alice.authorize("alice"), "", "")
		refused, slowest := 0, time.Since(began)
		for range 2 {
			<-time.After(3 * time.Second) // the token's lifetime
			began = time.Now()
			refused += alice.refusedOf(12)
			slowest = max(slowest, time.Since(began))
		}
		if refused == 0 {
			break
		}
		// On a host that stalls, a token expires on its way, or the nodes miss each other's answers.
		if slowest < 1500*time.Millisecond || attempt == 10 {
			t.Fatalf("%d of 24 requests were refused after the token had expired", refused)
		}
	}
	p.Set(oidc.Down)
	defer p.Set(oidc.Up)
	alice.expect(401, "GET", "whoami", "", "")
}

// refusedOf makes requests at the same time, and counts those that fail.
func (v *visitor) refusedOf(count int) int {
	var requests sync.WaitGroup
	var refused atomic.Int64
	for range count {
		requests.Go(func() {
			if status, _ := v.call("GET", "whoami", ""); status != http.StatusOK {
				refused.Add(1)
			}
		})
	}
	requests.Wait()
	return int(refused.Load())
}
