package s3auth

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/internal/task"
)

// cloud is a mock of the services that issue credentials. As a network it connects only to itself.
type cloud struct {
	platform.Network
	*httptest.Server
	dials atomic.Int64
	down  atomic.Bool
}

func (c *cloud) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	c.dials.Add(1)
	if address != c.Listener.Addr().String() || c.down.Load() {
		return nil, errors.New("the test refuses the connection")
	}
	return new(net.Dialer).DialContext(ctx, network, address)
}

func issue(w http.ResponseWriter, r *http.Request) {
	const role = `{"Code":"Success","AccessKeyId":"a","SecretAccessKey":"s","Token":%q,"Expiration":%q}`
	expiry := time.Now().Add(time.Hour).Format(time.RFC3339)
	switch {
	case r.FormValue("WebIdentityToken") == "identity":
		fmt.Fprintf(w, `<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/">
			<AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>a</AccessKeyId><SecretAccessKey>s</SecretAccessKey>
			<SessionToken>web</SessionToken><Expiration>%s</Expiration></Credentials>
			</AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`, expiry)
	case r.URL.Path == "/container":
		fmt.Fprintf(w, role, "container", expiry)
	case r.URL.Path == credentials.DefaultIAMSecurityCredsPath+"name":
		fmt.Fprintf(w, role, "instance", expiry)
	default: // the metadata service's token, and its list of roles
		fmt.Fprint(w, "name")
	}
}

func newCloud(t *testing.T) *cloud {
	c := &cloud{Server: httptest.NewServer(http.HandlerFunc(issue))}
	t.Cleanup(c.Close)
	nodetest.WithoutAWS(t)
	t.Setenv("AWS_ENDPOINT_URL_STS", c.URL)
	t.Setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", c.URL)
	return c
}

func (c *cloud) options(instanceRole bool) Options {
	return Options{Host: platform.Host{Network: c}, InstanceRole: instanceRole}
}

func file(t *testing.T, content string) string {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestTheFirstConfiguredProviderIsUsedInEveryCombination(t *testing.T) {
	c := newCloud(t)
	t.Setenv("AWS_SECRET_ACCESS_KEY", "s")
	t.Setenv("AWS_SESSION_TOKEN", "variables")
	profile := file(t, "[default]\naws_access_key_id=a\naws_secret_access_key=s\naws_session_token=profile")
	providers := []struct{ token, variable, on, off string }{
		{"variables", "AWS_ACCESS_KEY_ID", "a", ""},
		{"profile", "AWS_SHARED_CREDENTIALS_FILE", profile, os.DevNull},
		{"web", "AWS_WEB_IDENTITY_TOKEN_FILE", file(t, "identity"), ""},
		{"container", "AWS_CONTAINER_CREDENTIALS_FULL_URI", c.URL + "/container", ""},
	}
	for set := 1; set < 2<<len(providers); set++ { // the highest bit allows the instance's role
		want := "instance"
		for i, p := range slices.Backward(providers) {
			t.Setenv(p.variable, p.off)
			if set&(1<<i) != 0 {
				t.Setenv(p.variable, p.on)
				want = p.token
			}
		}
		found, err := Find(c.options(set>>len(providers) != 0))
		if err != nil {
			t.Fatal(err)
		}
		if v, err := found.GetWithContext(nil); err != nil || v.SessionToken != want {
			t.Errorf("combination %05b uses %q, want %q (error: %v)", set, v.SessionToken, want, err)
		}
	}
}

func TestInstanceMetadataNeedsTheSetting(t *testing.T) {
	c := newCloud(t)
	for _, partial := range []string{"AWS_REGION", "AWS_ROLE_ARN", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", "AWS_ACCESS_KEY_ID"} {
		t.Setenv(partial, "set")
		if _, err := Find(c.options(false)); !errors.Is(err, ErrNone) || c.dials.Load() > 0 {
			t.Errorf("with %s: %d connections, and the error %v", partial, c.dials.Load(), err)
		}
	}
	t.Setenv("AWS_PROFILE", "misspelt")
	if _, err := Find(c.options(true)); err == nil {
		t.Error("the instance's role replaces a missing profile")
	}
}

// issuer is a provider whose credentials last for a minute.
type issuer struct {
	credentials.Provider
	delay  time.Duration
	fails  func(request int64) bool
	issued atomic.Int64
}

func (x *issuer) RetrieveWithCredContext(c *credentials.CredContext) (credentials.Value, error) {
	if request := x.issued.Add(1); !task.Sleep(c.Context, x.delay) || x.fails(request) {
		return credentials.Value{}, errors.New("down")
	}
	return credentials.Value{AccessKeyID: "a", SecretAccessKey: "s", Expiration: time.Now().Add(time.Minute)}, nil
}

// use asks for credentials once a second, with little patience. It returns a letter for each
// request: y if it got valid ones at once, and n if it failed.
func use(t *testing.T, x *issuer, seconds int) (results string) {
	replay.Test(t, func(t *testing.T) {
		found := credentials.New(&renewing{provider: x})
		for range seconds {
			began := time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second/2)
			v, err := found.GetWithContext(&credentials.CredContext{Context: ctx})
			cancel()
			switch {
			case err != nil:
				results += "n"
			case time.Since(began) == 0 && began.Before(v.Expiration):
				results += "y"
			default:
				results += "?"
			}
			time.Sleep(time.Second - time.Since(began))
		}
		time.Sleep(renewalTimeout)
	})
	return results
}

func TestASlowOrFailingIssuerDelaysNoRequestWhileTheCredentialsLast(t *testing.T) {
	for name, c := range map[string]struct {
		delay time.Duration
		fails func(request int64) bool
		want  string
	}{
		"slow":           {9700 * time.Millisecond, func(int64) bool { return false }, `^n{10}y+$`},
		"fails at times": {3700 * time.Millisecond, func(request int64) bool { return request == 2 }, `^n{4}y+$`},
		"fails for good": {9700 * time.Millisecond, func(request int64) bool { return request > 1 }, `^n{10}y{59}n+$`},
	} {
		x := &issuer{delay: c.delay, fails: c.fails}
		if got := use(t, x, 200); !regexp.MustCompile(c.want).MatchString(got) || x.issued.Load() > 20 {
			t.Errorf("%s: %s with %d renewals, want %s", name, got, x.issued.Load(), c.want)
		}
	}
}

func TestAProfileIsReadAgainForEachRequest(t *testing.T) {
	c := newCloud(t)
	profile := file(t, "[default]\naws_access_key_id=old\naws_secret_access_key=s")
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", profile)
	found, err := Find(c.options(false))
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"old", "new"} {
		renamed := os.Rename(file(t, "[default]\naws_secret_access_key=s\naws_access_key_id="+want), profile)
		if v, err := found.GetWithContext(nil); v.AccessKeyID != want {
			t.Errorf("the key is %q, want %q: %v", v.AccessKeyID, want, errors.Join(renamed, err))
		}
	}
}
