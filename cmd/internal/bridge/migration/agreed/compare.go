package agreed

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// Change is the change of an object at one broker since the last agreement.
type Change string

// The changes of an object.
const (
	Unchanged Change = ""
	Added     Change = "added"
	Changed   Change = "changed"
	Deleted   Change = "deleted"
)

func changeOf(agreed, now Digest) Change {
	switch {
	case now == agreed:
		return Unchanged
	case agreed == 0:
		return Added
	case now == 0:
		return Deleted
	}
	return Changed
}

// Difference is an object that has changed at one broker, or in different ways at both.
type Difference struct {
	Object
	There, Here Change
}

func (d Difference) String() string {
	var changes []string
	if d.There != Unchanged {
		changes = append(changes, string(d.There)+" at RabbitMQ")
	}
	if d.Here != Unchanged {
		changes = append(changes, string(d.Here)+" in this cluster")
	}
	return d.Object.String() + " was " + strings.Join(changes, ", and ")
}

// IsNewerAt reports whether a copy of the other broker's definition would undo a deletion or a change at one broker.
func (d Difference) IsNewerAt(broker Copy) bool {
	own, other := d.Here, d.There
	if broker == CopyThere {
		own, other = other, own
	}
	return own == Deleted || (own == Changed && other == Unchanged)
}

// Compare returns the differences in the order of their kinds, and records the objects on which the brokers agree.
func (r *Record) Compare(there, here Objects) (list []Difference) {
	all := maps.Clone(there)
	maps.Copy(all, here)
	for o := range all {
		key := o.Key()
		e, known := r.Entries[key]
		switch {
		case there[o] == here[o], !known && there[o] != 0 && here[o] != 0: // without a record, nothing shows a change
			r.accept(key, there[o], here[o])
		case e.There != there[o] || e.Here != here[o]:
			list = append(list, Difference{o, changeOf(e.There, there[o]), changeOf(e.Here, here[o])})
		}
	}
	slices.SortFunc(list, func(a, b Difference) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.String(), b.String()))
	})
	return list
}

func (r *Record) accept(key Key, there, here Digest) {
	e := r.Entries[key]
	if !e.Paired() {
		e = Entry{Copy: NoCopy, Run: Unwatched}
		if !key.Kind.Topology() {
			e.Run = Imported
		}
	}
	e.There = there
	e.Here = here
	r.Entries[key] = e
}

// Import records the result of an import. It returns the objects that RabbitMQ has deleted and this cluster still has.
// Those keep their entries, or a migration would take them for new, and declare them at RabbitMQ again.
func (r *Record) Import(there, here Objects) (stale []Object) {
	before, inProduction := maps.Clone(r.Entries), r.InProduction()
	for _, d := range r.Compare(there, here) {
		if d.There == Deleted {
			stale = append(stale, d.Object)
		} else if !inProduction || !d.IsNewerAt(CopyHere) { // otherwise the import has left it out
			r.accept(d.Key(), there[d.Object], here[d.Object])
		}
	}
	for key, e := range r.Entries {
		if !before[key].Paired() && e.Copy != OfTrial {
			e.Copy = CopyHere
			e.Run = Imported
			r.Entries[key] = e
		}
	}
	r.Forget(func(Kind) bool { return true }, there, here)
	return stale
}

// Forget removes the entries of some kinds whose objects neither broker has.
func (r *Record) Forget(selected func(Kind) bool, there, here Objects) {
	present := map[Key]bool{}
	for _, all := range []Objects{there, here} {
		for o := range all {
			present[o.Key()] = true
		}
	}
	maps.DeleteFunc(r.Entries, func(key Key, _ Entry) bool { return selected(key.Kind) && !present[key] })
}
