package backup

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"time"
)

// warningRecord is the PAX record in which an archive carries a warning for its receiver.
const warningRecord = "comment"

const (
	// measuredRecord is the PAX record, in a global header, with the bytes that the node has measured.
	measuredRecord = "UNDERSTUDY.measured"
	// noteInterval is the minimum time before each such header.
	noteInterval = 15 * time.Second
)

// Send takes a single backup, and writes its files to w as a tar archive. The manifest is the last
// file, so a truncated archive holds no usable backup. o.To is not used.
func Send(ctx context.Context, o RunOptions, w io.Writer) error {
	out := &archive{to: w, tar: tar.NewWriter(w), noted: time.Now()}
	o.To = out
	if o.SendsProgress {
		o.Progress = out.noteProgress
	}
	r := newRun(o)
	defer r.cancel()
	out.backup = r.taking(newID(time.Now()))
	defer out.backup.leave()
	if err := out.backup.begin(ctx); err != nil {
		return err
	}
	return out.tar.Close()
}

// archive is a Place that can only be written.
type archive struct {
	tar      *tar.Writer
	backup   *taking
	to       io.Writer
	noted    time.Time // when progress was last sent
	measured int64     // the bytes that were reported then
}

// noteProgress shows the receiver that the measuring of the snapshots advances. The first file reports
// a failed write.
func (a *archive) noteProgress(done, total int64) {
	if total > 0 || done == a.measured || time.Since(a.noted) < noteInterval {
		return
	}
	a.noted = time.Now()
	a.measured = done
	_ = a.tar.WriteHeader(&tar.Header{Typeflag: tar.TypeXGlobalHeader, PAXRecords: map[string]string{measuredRecord: fmt.Sprint(done)}})
	if buffered, ok := a.to.(interface{ Flush() error }); ok {
		_ = buffered.Flush()
	}
}

// Put implements Place.
func (a *archive) Put(_ context.Context, name string, from io.Reader, size int64) error {
	header := &tar.Header{Name: name, Size: size, Mode: 0o600, ModTime: time.Now().Truncate(time.Second)}
	if a.backup.unproven {
		header.PAXRecords = map[string]string{warningRecord: noQuorum}
	}
	if err := a.tar.WriteHeader(header); err != nil {
		return err
	}
	_, err := io.Copy(a.tar, from)
	return err
}

func (a *archive) Open(context.Context, string) (io.ReadCloser, error) {
	return nil, errors.ErrUnsupported
}
func (a *archive) List(context.Context) ([]File, error)    { return nil, errors.ErrUnsupported }
func (a *archive) Remove(context.Context, ...string) error { return errors.ErrUnsupported }
func (a *archive) String() string                          { return "the archive" }

// archivedName matches the name of a file in an archive, and captures the backup's ID.
var archivedName = regexp.MustCompile(`^(\d{8}T\d{6}Z-[0-9a-f]{8})/\w[\w.-]*$`)

// Receive stores the backup that Send has written in o.To, verifies it, and prunes as Run does.
// After an error it removes the files that it has stored.
func Receive(ctx context.Context, o RunOptions, from io.Reader) (b *Backup, err error) {
	r := newRun(o)
	defer r.cancel()
	id, names, err := r.unpack(ctx, tar.NewReader(from))
	var list []*Backup
	if err == nil {
		list, b, err = r.readBack(ctx, id)
	}
	if err != nil {
		if b != nil {
			names = append(names, b.notes...)
		}
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), writeLast)
		defer cancel()
		return nil, errors.Join(fmt.Errorf("no backup was taken: %w", err), o.To.Remove(ctx, names...))
	}
	r.prune(ctx, list, b)
	return b, nil
}

// unpack stores an archive's files up to the manifest, and returns the backup's ID and their names.
func (r *run) unpack(ctx context.Context, in *tar.Reader) (id string, names []string, err error) {
	progress := &meter{tell: r.o.Progress}
	for {
		header, err := in.Next()
		if err != nil {
			return id, names, interrupted(err)
		}
		if measured, err := strconv.ParseInt(header.PAXRecords[measuredRecord], 10, 64); err == nil {
			r.o.Progress(measured, 0)
			continue
		}
		match := archivedName.FindStringSubmatch(header.Name)
		if match == nil || (id != "" && match[1] != id) {
			return id, names, fmt.Errorf("the download has the unexpected file %q", header.Name)
		}
		id = match[1]
		progress.total += header.Size
		if err := r.o.To.Put(ctx, header.Name, io.TeeReader(in, progress), header.Size); err != nil {
			return id, names, interrupted(err)
		}
		names = append(names, header.Name)
		if rank(File{Name: header.Name}) == 0 {
			if header.PAXRecords[warningRecord] != "" {
				r.o.Logger.Warn(noQuorum)
			}
			return id, names, nil
		}
	}
}

// interrupted explains an error of a download, unless the storage has caused it.
func interrupted(err error) error {
	if ofPlace(err) {
		return err
	}
	return fmt.Errorf("the download was interrupted (%w): see the node's log, and try again", err)
}
