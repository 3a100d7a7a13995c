package tracing

import (
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	coltracepb "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/protobuf/proto"
)

func TestNoValueOfAStandardVariableStopsANode(t *testing.T) {
	variables := map[string]string{ // with the specification's values
		"SDK_DISABLED":                 "true false",
		"RESOURCE_ATTRIBUTES":          "a=b a =b a=%zz",
		"SERVICE_NAME":                 "mq",
		"LOG_LEVEL":                    "debug",
		"PROPAGATORS":                  "b3 none",
		"TRACES_SAMPLER":               "always_on always_off traceidratio parentbased_traceidratio jaeger_remote parentbased_jaeger_remote xray",
		"TRACES_SAMPLER_ARG":           "0.5 2 NaN endpoint=x",
		"TRACES_EXPORTER":              "otlp zipkin console none otlp,console",
		"CONFIG_FILE":                  "",
		"BSP_SCHEDULE_DELAY":           "",
		"BSP_EXPORT_TIMEOUT":           "",
		"BSP_MAX_QUEUE_SIZE":           "",
		"BSP_MAX_EXPORT_BATCH_SIZE":    "",
		"ATTRIBUTE_COUNT_LIMIT":        "",
		"ATTRIBUTE_VALUE_LENGTH_LIMIT": "",
		"SPAN_EVENT_COUNT_LIMIT":       "",
		"SPAN_LINK_COUNT_LIMIT":        "",
	}
	for name, values := range map[string]string{
		"ENDPOINT":           "127.0.0.1:1 https://127.0.0.1:1",
		"PROTOCOL":           "grpc http/protobuf http/json GRPC",
		"INSECURE":           "true false",
		"HEADERS":            "a=b a",
		"COMPRESSION":        "gzip none zstd",
		"TIMEOUT":            "10s",
		"CERTIFICATE":        "",
		"CLIENT_KEY":         "",
		"CLIENT_CERTIFICATE": "",
	} {
		variables["EXPORTER_OTLP_"+name], variables["EXPORTER_OTLP_TRACES_"+name] = values, values
	}
	t.Setenv("OTEL_TRACES_SAMPLER", "traceidratio") // so that its argument is read
	for name, values := range variables {
		t.Run(name, func(t *testing.T) {
			for _, value := range append(strings.Fields(values), "", "0", "-1", "nonsense") {
				t.Setenv("OTEL_"+name, value)
				x, err := New(Options{Endpoint: "http://127.0.0.1:1", PerSecondMax: 1, Logger: slog.New(slog.DiscardHandler)})
				if err != nil {
					t.Fatalf("%q: %v", value, err)
				}
				if off := (value == "true" && name == "SDK_DISABLED") || (value == "none" && name == "TRACES_EXPORTER"); (x == nil) != off {
					t.Errorf("%q: tracing is off: %v", value, x == nil)
				}
				if err := x.Stop(t.Context()); err != nil {
					t.Error(err)
				}
			}
		})
	}
}

// exportTo sends one batch to a collector that answers the first request with first, and returns
// the times and bodies of all requests.
func exportTo(t *testing.T, first http.HandlerFunc) (c Counts, at []time.Time, bodies []string) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if at, bodies = append(at, time.Now()), append(bodies, string(body)); len(at) == 1 {
			first(w, r)
		}
	}))
	x, err := New(Options{Endpoint: s.URL, PerSecondMax: 1, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	x.Applied(steps(x)[4:], 0)
	if err := x.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	s.Close()
	return x.Counts(), at, bodies
}

func TestOnlyRequestsThatOTLPAllowsAreRepeated(t *testing.T) {
	for code, requests := range map[int]int{200: 1, 400: 1, 401: 1, 413: 1, 500: 1, 429: 2, 502: 2, 503: 2, 504: 2} {
		c, at, _ := exportTo(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(code) })
		if lost := code != 200 && requests == 1; len(at) != requests || c.Failed > 0 != lost || c.Sent == 0 != lost {
			t.Errorf("%d: %d requests, want %d; %+v", code, len(at), requests, c)
		}
	}
}

func TestAPartialSuccessIsCountedAndNotRepeated(t *testing.T) {
	c, at, _ := exportTo(t, func(w http.ResponseWriter, _ *http.Request) {
		body, _ := proto.Marshal(&coltracepb.ExportTraceServiceResponse{
			PartialSuccess: &coltracepb.ExportTracePartialSuccess{RejectedSpans: 1, ErrorMessage: "careful"},
		})
		w.Header().Set("Content-Type", "application/x-protobuf")
		_, _ = w.Write(body)
	})
	if len(at) != 1 || c.Failed != 1 || c.Sent != 0 {
		t.Errorf("%d requests, %+v", len(at), c)
	}
}

func TestRetryAfterIsHeeded(t *testing.T) {
	_, at, _ := exportTo(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Retry-After", "1")
		w.WriteHeader(http.StatusTooManyRequests)
	})
	if len(at) != 2 || at[1].Sub(at[0]) < time.Second {
		t.Errorf("requests at %v, want two, a second or more apart", at)
	}
}

func TestSpansAreSentAsJSONOnRequest(t *testing.T) {
	t.Setenv("OTEL_EXPORTER_OTLP_PROTOCOL", "http/json")
	if _, _, bodies := exportTo(t, func(http.ResponseWriter, *http.Request) {}); len(bodies) != 1 ||
		!strings.Contains(bodies[0], `"spanId"`) {
		t.Errorf("the collector got %q", bodies)
	}
}

func TestHeadersThatACollectorQuotesAreNotLogged(t *testing.T) {
	t.Setenv("OTEL_EXPORTER_OTLP_HEADERS", "authorization=Bearer%20planted1, x-key=planted%2B2")
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.Error(w, "refused: "+r.Header.Get("Authorization")+" "+r.Header.Get("X-Key"), http.StatusUnauthorized)
	}))
	defer s.Close()
	var log strings.Builder
	x, err := New(Options{Endpoint: s.URL, PerSecondMax: 1, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	x.Applied(steps(x)[4:], 0)
	if err := x.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got := log.String(); !strings.Contains(got, "refused: ***") || strings.Contains(got, "planted") {
		t.Errorf("the log has %q, want the refusal without the headers", got)
	}
}
