package agreed

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// Copy names the broker at which an object is only a copy of the other's. The numbers are stored.
type Copy uint8

// NoCopy means that applications may have declared the object at both brokers. OfTrial means that only this cluster has
// it, and had it during a trial.
const (
	CopyThere Copy = iota
	CopyHere
	NoCopy
	OfTrial
)

// Run identifies a migration from its start to its stop.
type Run uint32

// Imported and Unwatched stand for no migration. Any higher number is one.
const (
	Imported  Run = iota // no migration has had the object, so only RabbitMQ's is in production
	Unwatched            // an object's deletion is not known to be a request
)

// Entry is the last agreed state of an object.
type Entry struct {
	There, Here Digest
	Copy        Copy
	Run         Run // the last one that has seen the object at both brokers
}

// Paired reports whether both brokers have had the object.
func (e Entry) Paired() bool { return e.There != 0 && e.Here != 0 }

// Record has the last agreed state of a vhost's objects.
type Record struct {
	origin  string
	Entries map[Key]Entry
	foreign map[Key]Entry // stored under another name of the cluster
}

// Adopt takes over the entries that were stored under another name, if RabbitMQ has any of their queues, exchanges or
// bindings: it may only have been renamed. It may also be another broker, so nothing is deleted because of them.
func (r *Record) Adopt(there Objects) {
	foreign := r.foreign
	r.foreign = nil
	if len(foreign) == 0 {
		return
	}
	shared := false
	for o := range there {
		shared = shared || (o.Kind.Topology() && foreign[o.Key()].Paired())
	}
	for key, e := range foreign {
		if _, known := r.Entries[key]; shared && !known {
			e.Run = Unwatched
			r.Entries[key] = e
		}
	}
}

// InProduction reports whether a migration has run, so that applications may rely on this cluster's objects.
func (r *Record) InProduction() bool {
	for _, e := range r.Entries {
		if e.Run != Imported {
			return true
		}
	}
	return false
}

// WasMigrated is InProduction for the stored record of any RabbitMQ.
func WasMigrated(parts []api.AgreedPart) bool {
	r, err := Decode(parts, "", "")
	return err != nil || (&Record{Entries: r.foreign}).InProduction()
}

const (
	entryBytes = 1 + 8 + 4 + 4 + 1 + 4
	// partEntries is the largest average number of a part's entries. Half as many again still fit into a parameter.
	partEntries = 1400
)

var errDamaged = errors.New("the stored record of the agreed definitions is damaged")

// Decode returns the record for a vhost of a RabbitMQ cluster. The parts of another wait for Adopt, because their
// objects would otherwise all seem deleted.
func Decode(parts []api.AgreedPart, cluster, vhost string) (*Record, error) {
	r := &Record{origin: cluster + "\x00" + vhost, Entries: map[Key]Entry{}, foreign: map[Key]Entry{}}
	number := binary.LittleEndian
	for _, part := range parts {
		if len(part.Entries)%entryBytes != 0 {
			return nil, errDamaged
		}
		entries := r.Entries
		if part.Origin != r.origin {
			entries = r.foreign
		}
		for b := range slices.Chunk(part.Entries, entryBytes) {
			entries[Key{Kind(b[0]), number.Uint64(b[1:])}] = Entry{
				There: Digest(number.Uint32(b[9:])), Here: Digest(number.Uint32(b[13:])),
				Copy: min(Copy(b[17]), OfTrial), Run: Run(number.Uint32(b[18:])),
			}
		}
	}
	return r, nil
}

// Encode returns the record in at least a given number of parts. The change of an entry changes only one part.
func (r *Record) Encode(partsMin int) []api.AgreedPart {
	count := max(partsMin, 1)
	for len(r.Entries) > count*partEntries {
		count *= 2
	}
	number := binary.LittleEndian
	rows := make([][][]byte, count)
	for key, e := range r.Entries {
		b := number.AppendUint64([]byte{byte(key.Kind)}, key.hash)
		b = number.AppendUint32(number.AppendUint32(b, uint32(e.There)), uint32(e.Here))
		b = number.AppendUint32(append(b, byte(e.Copy)), uint32(e.Run))
		rows[key.hash%uint64(count)] = append(rows[key.hash%uint64(count)], b)
	}
	parts := make([]api.AgreedPart, count)
	for i := range parts {
		slices.SortFunc(rows[i], bytes.Compare)
		parts[i] = api.AgreedPart{Origin: r.origin, Entries: bytes.Join(rows[i], nil)}
	}
	return parts
}
