package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// A node offers its cluster's backups to administrators, who then need no access to the storage.

// Offer is the part of a place that belongs to one cluster. The rest stays hidden, because an administrator
// can make any place that a node reaches the destination.
type Offer struct {
	Files []api.BackupFile

	place    Place
	refusals map[string]error // by the name of each file; nil if it may be read
}

// NewOffer lists a cluster's Own backups.
func NewOffer(ctx context.Context, p Place, cluster string) (*Offer, error) {
	files, err := p.List(ctx)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", p, err)
	}
	list, err := backupsOf(ctx, p, files)
	if err != nil {
		return nil, err
	}
	related := map[string]*Backup{}
	for _, b := range Own(list, cluster) {
		related[b.ID] = b
	}
	o := &Offer{Files: []api.BackupFile{}, place: p, refusals: map[string]error{}}
	for _, f := range files {
		id, _, _ := strings.Cut(f.Name, "/")
		b := related[id]
		if b == nil {
			continue
		}
		shown := api.BackupFile{Name: f.Name, Bytes: f.Bytes, Written: f.Written, Archived: f.archived}
		if f.err != nil {
			shown.Fault = f.err.Error()
		}
		o.Files = append(o.Files, shown)
		o.refusals[f.Name] = nil
		if b.Cluster == "" { // it is listed, so that no restore silently skips it
			o.refusals[f.Name] = fmt.Errorf("the cluster of backup %s is unknown: %s", id, b.Fault)
		}
	}
	return o, nil
}

// Has reports whether a file is listed.
func (o *Offer) Has(name string) bool {
	_, listed := o.refusals[name]
	return listed
}

// Open returns os.ErrNotExist for a file that is not listed.
func (o *Offer) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	if !o.Has(name) {
		return nil, os.ErrNotExist
	}
	if err := o.refusals[name]; err != nil {
		return nil, err
	}
	return o.place.Open(ctx, name)
}

// Offerer is the client of a node that has an Offer. OpenBackupFile returns an api.NotFound for a missing file.
type Offerer interface {
	BackupFiles(ctx context.Context) ([]api.BackupFile, error)
	OpenBackupFile(ctx context.Context, name string) (io.ReadCloser, error)
}

// Offered is the place of the backups that a node offers. It cannot be changed.
type Offered struct{ Node Offerer }

var errOffered = errors.New("backups cannot be changed through a node")

// Put implements Place.
func (Offered) Put(context.Context, string, io.Reader, int64) error { return errOffered }

// Remove implements Place.
func (Offered) Remove(context.Context, ...string) error { return errOffered }

func (Offered) String() string { return "the cluster's backups" }

// Open implements Place.
func (o Offered) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	in, err := o.Node.OpenBackupFile(ctx, name)
	if errors.As(err, new(api.NotFound)) {
		return nil, fmt.Errorf("%s: %w", name, os.ErrNotExist)
	}
	return in, err
}

// List implements Place.
func (o Offered) List(ctx context.Context) (list []File, err error) {
	files, err := o.Node.BackupFiles(ctx)
	for _, f := range files {
		file := File{Name: f.Name, Bytes: f.Bytes, Written: f.Written, archived: f.Archived}
		if f.Fault != "" {
			file.err = errors.New(f.Fault)
		}
		list = append(list, file)
	}
	return list, err
}
