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
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/internal/platform"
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

func TestCredentialsOutlastAFailedRenewalUntilTheyExpire(t *testing.T) {
	c := newCloud(t)
	client := &http.Client{Transport: &http.Transport{DialContext: c.DialContext, DisableKeepAlives: true}}
	r := &renewing{provider: &credentials.IAM{Endpoint: c.URL}, client: client}
	for _, down := range []bool{false, true} {
		c.down.Store(down)
		if v, err := r.Retrieve(); err != nil || v.SessionToken != "instance" || r.IsExpired() {
			t.Fatalf("service down: %v; token %q, error %v", down, v.SessionToken, err)
		}
	}
	r.last.Expiration = time.Now()
	if _, err := r.Retrieve(); err == nil || !r.IsExpired() {
		t.Error("expired credentials stay in use")
	}
}
