package witness

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

func TestAnS3WitnessWithoutATokenFileUsesTheHostsCredentials(t *testing.T) {
	nodetest.WithoutAWS(t)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/role" {
			fmt.Fprint(w, `{"AccessKeyId":"a","SecretAccessKey":"s","Token":"a-session-token"}`)
			return
		}
		http.Error(w, "refused "+r.Header.Get("X-Amz-Security-Token"), http.StatusBadRequest)
	}))
	defer server.Close()
	t.Setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", server.URL)
	o := Options{URL: "s3+" + server.URL + "/bucket/mq"}
	if _, err := Open(o); err == nil || !strings.Contains(err.Error(), "--s3-instance-role") {
		t.Errorf("without credentials: %v", err)
	}
	t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", server.URL+"/role")
	if _, _, err := open(t, o).Record.Get(t.Context()); err == nil || !strings.HasSuffix(err.Error(), "refused ***") {
		t.Errorf("the session token must be sent, and hidden in errors: %v", err)
	}
}
