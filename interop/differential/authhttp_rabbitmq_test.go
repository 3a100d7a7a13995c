//go:build interop

package differential

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

func TestRabbitMQSendsTheRecordedAuthenticationRequests(t *testing.T) {
	var requests []string
	for _, method := range []string{"get", "post"} {
		service := startAuthRecorder(t)
		args := "-rabbit auth_backends [rabbit_auth_backend_internal,rabbit_auth_backend_http] -rabbitmq_auth_backend_http http_method " + method
		for _, path := range authPaths {
			args += fmt.Sprintf(` %s_path "%s/%[1]s"`, path, service.url)
		}
		t.Setenv("RABBITMQ_SERVER_START_ARGS", args)
		r := harness.StartRabbitMQ4(t, "rabbitmq_auth_backend_http")
		address, err := url.Parse(r.URL)
		if err != nil {
			t.Fatal(err)
		}
		requests = append(requests, service.requestsOf(t, target{address: address.Host, admin: r.Admin})...)
	}
	if !slices.Equal(requests, recordedAuthRequests(t)) {
		t.Errorf("%s should be:\n%s", authRecord, strings.Join(requests, "\n"))
	}
}
