package autobackup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"strings"
	"time"
	"unicode"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/site/backup"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
)

// Internal parameters of the system group. The zero byte hides them from the API and from exports.
const (
	// PlanParameter holds the plan, including the S3 keys that the nodes' files do not have.
	PlanParameter   = "\x00backup/plan"
	recordParameter = "\x00backup/verified"
)

// Limits of a plan.
const (
	intervalMin  = 10 * time.Minute
	intervalMax  = 366 * 24 * time.Hour
	planBytesMax = 64 << 10
)

const commitTimeout = 10 * time.Second

// plan is the replicated configuration. The zero value means that automatic backups are off.
type plan struct {
	api.BackupPlan
	Revision string    `json:"revision"` // unique for each time that a plan is set
	Since    time.Time `json:"since"`
	Paused   bool      `json:"paused,omitempty"` // in the stored plan, only after a restore by 0.7.0 or older
}

func seconds(n int64) time.Duration { return time.Duration(n) * time.Second }

// allowedAge returns the age of the recovery point above which the backup is overdue.
func (p *plan) allowedAge() time.Duration {
	margin := 3 * backup.DefaultPace.Mark
	if p.PointInTime {
		return margin
	}
	return seconds(p.EverySeconds)*5/4 + margin
}

// span returns the time before a new backup's start that the older ones cover if all begin on schedule. It leaves out a
// tenth of an interval, because successive backups overlap, and one more than Keep would otherwise stay.
func (p *plan) span() time.Duration {
	const keepMax = 200 // more of the longest intervals would overflow
	every := seconds(p.EverySeconds)
	return min(time.Duration(p.Keep-1), keepMax*intervalMax/every)*every - every/10
}

// withoutSecrets returns the plan as the API shows it.
func (p *plan) withoutSecrets() *api.BackupPlan {
	shown := p.BackupPlan
	shown.S3 = api.BackupStore{Endpoint: p.S3.Endpoint, Region: p.S3.Region}
	return &shown
}

// Plan returns the stored plan, and reports whether it is in force.
func (s *Service) Plan() (api.BackupPlan, bool) {
	p := load[plan](s.o.Groups, PlanParameter)
	p.S3 = s.withDeclaredKeys(p.To, p.S3)
	return p.BackupPlan, p.Revision != "" && !p.Paused
}

// withDeclaredKeys completes a stored plan's access from this node's file. Another store must not get those keys.
func (s *Service) withDeclaredKeys(to string, store api.BackupStore) api.BackupStore {
	if declared := s.o.DeclaredStore(to); store.AccessKey == "" && store.Endpoint == declared.Endpoint {
		store.AccessKey, store.SecretKey = declared.AccessKey, declared.SecretKey
	}
	return store
}

// withoutDeclaredKeys returns a plan as it is stored. With the keys, any copy of the data would allow the deletion of all backups.
func (s *Service) withoutDeclaredKeys(p api.BackupPlan) api.BackupPlan {
	bare := p.S3
	bare.AccessKey, bare.SecretKey = "", ""
	if feature.DeclaredBackupKeys.In(s.o.Groups.Level(groups.System)) && s.withDeclaredKeys(p.To, bare) == p.S3 {
		p.S3 = bare
	}
	return p
}

// Secrets returns the S3 keys, so that a support bundle can remove them from errors.
func (s *Service) Secrets() []string {
	p := s.view.Load().plan
	keys := s.withDeclaredKeys(p.To, p.S3)
	return []string{keys.AccessKey, keys.SecretKey}
}

// validate checks a plan without contacting its destination. Its errors quote no value, because a
// misplaced one may be a secret.
func validate(p api.BackupPlan) error {
	inRange := func(n int64) bool { return n >= int64(intervalMin.Seconds()) && n <= int64(intervalMax.Seconds()) }
	switch {
	case len(encode(p)) > planBytesMax:
		return fmt.Errorf("the backup settings exceed %d KiB: name only the store's CA in --s3-ca", planBytesMax>>10)
	case !backup.InS3(p.To) && !filepath.IsAbs(p.To), strings.ContainsFunc(p.To, unicode.IsControl):
		return errors.New("--to must be s3://BUCKET/PATH, or the absolute path of a directory that all nodes share")
	case p.Keep < 0:
		return errors.New("--keep must be a number of backups, or 0 to keep all")
	case !inRange(p.EverySeconds), !inRange(p.VerifyEverySeconds):
		return errors.New("--every and --verify-every must be between 10m and 366d")
	case !backup.InS3(p.To) && p.S3 != api.BackupStore{}:
		return errors.New("the S3 settings need a destination of the form s3://BUCKET/PATH")
	case backup.InS3(p.To) && strings.ContainsAny(p.To, "?#"):
		return errors.New("an s3:// URL takes no parameters: use --s3-endpoint and --s3-region")
	case (p.S3.AccessKey == "") != (p.S3.SecretKey == ""):
		return errors.New("S3 needs both an access key and a secret key")
	case p.S3.Endpoint == "":
		return nil
	case p.S3.AccessKey == "":
		return errors.New("--s3-endpoint needs --s3-credentials-file: the nodes send their own credentials only to their AWS_ENDPOINT_URL")
	}
	u, err := url.Parse(p.S3.Endpoint)
	if err != nil || strings.TrimRight(p.S3.Endpoint, "/") != u.Scheme+"://"+u.Host {
		return errors.New("--s3-endpoint must have the form https://HOST[:PORT]")
	}
	return nil
}

func encode(v any) string {
	text, _ := json.Marshal(v) // the types of this package cannot fail
	return string(text)
}

// load returns the value of a parameter, or the zero value if it is not set.
func load[T any](set *groups.Set, name string) (value T) {
	if text := set.Parameter(name); text != "" {
		_ = json.Unmarshal([]byte(text), &value) // only this package writes the parameter
	}
	return value
}

// store sets a parameter, or removes it if text is empty.
func store(ctx context.Context, set *groups.Set, name, text string) error {
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	command := entry.Append(nil, &entry.Parameter{Name: name, Value: text})
	_, err := set.CatchUp(ctx, groups.System)
	if err == nil {
		err = set.Commit(ctx, groups.System, command, func() bool { return set.Parameter(name) == text })
	}
	if err != nil {
		return api.Unavailable{Err: fmt.Errorf("the cluster has not confirmed the change, so check before retrying: %w", err)}
	}
	return nil
}
