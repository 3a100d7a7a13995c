package backup

import (
	"context"
	"errors"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/internal/platform"
)

const secretKey = "a-secret-that-is-nowhere"

// store starts an in-memory S3 server with the bucket "kept", and points the AWS variables at it.
// The server skips a request if fault, which may be nil, has handled it and returns true.
func store(t *testing.T, fault func(w http.ResponseWriter, r *http.Request) bool) {
	t.Helper()
	storeOn(t, nodetest.Host(), "127.0.0.1:0", fault)
}

// storeOn starts an in-memory S3 server on the given host and address.
func storeOn(t *testing.T, host platform.Host, address string, fault func(w http.ResponseWriter, r *http.Request) bool) {
	t.Helper()
	back := s3mem.New()
	if err := back.CreateBucket("kept"); err != nil {
		t.Fatal(err)
	}
	serve := gofakes3.New(back).Server()
	address = serveHTTP(t, host, address, func(w http.ResponseWriter, r *http.Request) {
		if fault == nil || !fault(w, r) {
			serve.ServeHTTP(w, r)
		}
	})
	nodetest.WithoutAWS(t)
	for name, value := range map[string]string{
		"AWS_ENDPOINT_URL":      "http://" + address,
		"AWS_REGION":            "us-east-1",
		"AWS_ACCESS_KEY_ID":     "who",
		"AWS_SECRET_ACCESS_KEY": secretKey,
	} {
		t.Setenv(name, value)
	}
}

func open(t *testing.T, where string) Place {
	t.Helper()
	p, err := PlaceOptions{Host: nodetest.Host()}.Open(t.Context(), where)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// The S3 server refuses every tenth request with 503, and aborts the first download of each
// snapshot.
func TestABackupIsWrittenToAndRestoredFromAnUnreliableS3Store(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		var asked atomic.Int64
		var broken sync.Map
		store(t, func(w http.ResponseWriter, r *http.Request) bool {
			n := asked.Add(1)
			_, before := broken.LoadOrStore(r.Method+r.URL.Path, true)
			switch {
			case n%10 == 0:
				http.Error(w, "slow down", http.StatusServiceUnavailable)
				return true
			case r.Method == http.MethodGet && strings.Contains(r.URL.Path, "snapshot") && !before:
				w.Header().Set("Content-Length", "1000")
				w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
				w.WriteHeader(http.StatusOK)
				return true // the announced body is never sent
			}
			return false
		})
		c, o := source(t)
		o.To = open(t, "s3://kept/some/where/")
		n := start(t, c)
		nodetest.Send(t, nodetest.Dial(t, n), "work", "1")
		b := take(t, o)
		l := list(t, open(t, "s3://kept/some/where"))
		if len(l) != 1 || l[0].ID != b.ID || l[0].State != Whole {
			t.Fatalf("%+v", l)
		}
		if others := list(t, open(t, "s3://kept")); len(others) != 0 {
			t.Errorf("elsewhere there are %+v", others)
		}
		if faults, err := Verify(t.Context(), l[0], func(int64, int64) {}); err != nil || len(faults) > 0 {
			t.Errorf("%v, %v", faults, err)
		}
		wantRestored(t, o.To, time.Time{}, "1")
	})
}

func TestAnUnusableS3StoreIsReportedWithoutItsSecret(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		store(t, nil)
		refused := func(where string, says string) {
			t.Helper()
			_, err := PlaceOptions{Host: nodetest.Host()}.Open(t.Context(), where)
			if err == nil || !strings.Contains(err.Error(), says) || strings.Contains(err.Error(), secretKey) {
				t.Errorf("%s: %v, want %q", where, err, says)
			}
		}
		refused("s3://", "names no bucket")
		refused("s3://who:"+secretKey+"@kept/x", "takes no credentials")
		refused("s3://who:a/"+secretKey+"@kept", "takes no credentials")
		refused("s3://missing/x", "the bucket missing does not exist")
		t.Setenv("AWS_ENDPOINT_URL", "host:9000")
		refused("s3://kept", "AWS_ENDPOINT_URL must have")
		t.Setenv("AWS_ACCESS_KEY_ID", "")
		t.Setenv("AWS_ENDPOINT_URL", "http://127.0.0.1:1")
		refused("s3://kept", "AWS_ACCESS_KEY_ID")
	})
}

func TestAStoreThatRefusesUploadsEndsTheBackupAndIsNamed(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		store(t, func(w http.ResponseWriter, r *http.Request) bool {
			if r.Method == http.MethodPut {
				http.Error(w, `<Error><Code>AccessDenied</Code><Message>Access Denied</Message></Error>`, http.StatusForbidden)
			}
			return r.Method == http.MethodPut
		})
		c, o := source(t)
		o.To = open(t, "s3://kept")
		start(t, c)
		if _, err := Run(t.Context(), o); err == nil || !strings.Contains(err.Error(), "s3://kept/") ||
			!strings.Contains(err.Error(), "Access Denied") {
			t.Errorf("%v", err)
		}
		if _, err := o.To.Open(context.Background(), "nothing"); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("a file that is not there: %v", err)
		}
	})
}

func TestJobsWithOneBucketNameInTwoStoresAreDifferentJobs(t *testing.T) {
	var hosts []string
	for range 2 {
		store(t, nil)
		r := run{o: RunOptions{To: open(t, "s3://kept/mq")}}
		hosts = append(hosts, r.job().Host)
	}
	if hosts[0] == hosts[1] {
		t.Errorf("both jobs report the host %q, so one hides the other", hosts[0])
	}
}
