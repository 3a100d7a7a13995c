package migrations

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"

	"github.com/understudy-mq/understudy/cmd/internal/admin/management"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge/migration/agreed"
)

// partsMax bounds the record of one vhost, which then has about 350,000 objects.
const partsMax = 256

// records implements migration.RecordStore with a vhost's hidden parameters. These share a log with the vhost's objects,
// so no failover or restore keeps the record of an object that it has lost.
type records struct {
	cluster *management.Cluster
	vhost   string
}

// Load implements migration.RecordStore.
func (r records) Load(ctx context.Context) ([]api.AgreedPart, error) {
	parts := []api.AgreedPart{}
	for {
		value, err := r.cluster.AgreedParameter(ctx, r.vhost, strconv.Itoa(len(parts)))
		if err != nil || value == "" {
			return parts, err
		}
		parts = append(parts, api.AgreedPart{})
		if err := json.Unmarshal([]byte(value), &parts[len(parts)-1]); err != nil {
			return nil, err
		}
	}
}

// Save implements migration.RecordStore. It adds new parts before it takes their entries out of the old ones.
func (r records) Save(ctx context.Context, old, parts []api.AgreedPart) error {
	if len(parts) > partsMax || len(parts) < len(old) {
		return fmt.Errorf("the record must have between %d and %d parts", len(old), partsMax)
	}
	for n := range parts {
		i := (len(old) + n) % len(parts)
		if i < len(old) && old[i].Equal(parts[i]) {
			continue
		}
		value, _ := json.Marshal(parts[i]) // it has only plain values
		if err := r.cluster.StoreAgreed(ctx, r.vhost, strconv.Itoa(i), string(value)); err != nil {
			return err
		}
	}
	return nil
}

// Agreed implements admin.Migrations.
func (s *Service) Agreed(ctx context.Context, vhost string) (api.Agreed, error) {
	x, _, err := s.stored(ctx, vhost)
	if err != nil {
		return api.Agreed{}, api.Unavailable{Err: err}
	}
	parts, err := records{s.o.Cluster, vhost}.Load(ctx)
	if err != nil {
		return api.Agreed{}, api.Unavailable{Err: err}
	}
	return api.Agreed{Parts: parts, Migrating: slices.Contains(moveModes, x.Mode)}, nil
}

// SetAgreed implements admin.Migrations.
func (s *Service) SetAgreed(ctx context.Context, vhost string, x api.Agreed) error {
	if _, err := agreed.Decode(x.Parts, "", ""); err != nil {
		return err
	}
	old, err := s.Agreed(ctx, vhost)
	if err != nil {
		return err
	}
	if old.Migrating {
		return fmt.Errorf("the migration of vhost '%s' keeps the record of its agreed definitions by itself", vhost)
	}
	return records{s.o.Cluster, vhost}.Save(ctx, old.Parts, x.Parts)
}
