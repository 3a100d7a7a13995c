package autobackup

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/peer"
	"github.com/understudy-mq/understudy/cmd/internal/site/backup"
)

// probeTimeout limits one node's test of a destination.
const probeTimeout = 10 * time.Second

// probeRequest makes a node test a destination, in which the caller has written the file Marker.
type probeRequest struct {
	To     string          `json:"to"`
	S3     api.BackupStore `json:"s3"`
	Marker string          `json:"marker"`
}

// probeMethod returns why the node cannot use the destination, or "".
var probeMethod = peer.Method[probeRequest, string]{Name: "backup-probe", Timeout: probeTimeout + peer.DefaultTimeout}

// open opens a destination on this node.
func (s *Service) open(ctx context.Context, to string, store api.BackupStore) (backup.Place, error) {
	if data, err := filepath.Abs(s.o.Data); err == nil && !backup.InS3(to) {
		if below, err := filepath.Rel(data, to); err == nil && filepath.IsLocal(below) {
			return nil, fmt.Errorf("%s is inside the data directory: choose a directory on another volume", to)
		}
	}
	store = s.withDeclaredKeys(to, store)
	if store.Endpoint != "" && store.AccessKey == "" { // the host's own credentials are not meant for that store
		return nil, fmt.Errorf("this node has no keys for %s: check its backup-s3-credentials-file, or run understudy backup set", to)
	}
	return backup.PlaceOptions{
		Host:         s.o.Host,
		Logger:       s.o.Logger,
		Endpoint:     store.Endpoint,
		Region:       store.Region,
		CA:           store.CA,
		AccessKey:    store.AccessKey,
		SecretKey:    store.SecretKey,
		InstanceRole: s.o.InstanceRole,
	}.Open(ctx, to)
}

// probe writes, reads and removes a file in a destination. It calls meanwhile while that file
// exists.
func (s *Service) probe(ctx context.Context, q probeRequest, meanwhile func(marker string)) error {
	limited, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	place, err := s.open(limited, q.To, q.S3)
	if err != nil {
		return err
	}
	marker := "understudy-probe-" + rand.Text()
	if err := place.Put(limited, marker, strings.NewReader(marker), int64(len(marker))); err != nil {
		return fmt.Errorf("%w: allow the node to write there (under systemd, a directory needs ReadWritePaths)", err)
	}
	if err = readMarker(limited, place, cmp.Or(q.Marker, marker)); err == nil {
		meanwhile(marker)
	}
	cleanup, stop := context.WithTimeout(context.WithoutCancel(ctx), probeTimeout)
	defer stop()
	return errors.Join(err, place.Remove(cleanup, marker))
}

func readMarker(ctx context.Context, place backup.Place, marker string) error {
	file, err := place.Open(ctx, marker)
	if errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("%s is not the same storage on all nodes: use a shared volume, or S3", place)
	}
	if err != nil {
		return err
	}
	defer file.Close()
	content, err := io.ReadAll(io.LimitReader(file, int64(len(marker))+1))
	if err == nil && string(content) != marker {
		err = fmt.Errorf("%s does not return the data that was written to it", place)
	}
	return err
}

func (s *Service) answerProbe(q probeRequest) string {
	return errorText(s.probe(context.Background(), q, func(string) {}))
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// probeEverywhere tests a destination on all nodes. It returns a warning for each node that does
// not respond, because a cluster that has lost a node needs its backups more than ever.
func (s *Service) probeEverywhere(ctx context.Context, p api.BackupPlan) (warnings []string, err error) {
	refusals := map[uint64]string{}
	err = s.probe(ctx, probeRequest{To: p.To, S3: p.S3}, func(marker string) {
		var failed map[uint64]error
		refusals, failed = probeMethod.CallAll(ctx, s.o.Groups.Peers(), s.otherNodes(), probeRequest{p.To, p.S3, marker})
		for _, id := range slices.Sorted(maps.Keys(failed)) {
			warnings = append(warnings, fmt.Sprintf("%s has not tested the destination: %v", api.NodeName(id), failed[id]))
		}
	})
	refusals[s.o.Groups.Self()] = errorText(err)
	for _, id := range slices.Sorted(maps.Keys(refusals)) {
		if refusals[id] != "" {
			return nil, fmt.Errorf("nothing was changed, because %s cannot use the destination: %s", api.NodeName(id), refusals[id])
		}
	}
	return warnings, nil
}
