package groups

import (
	"context"
	"encoding"
	"errors"
	"fmt"
	"reflect"

	"github.com/understudy-mq/understudy/core"
)

// ErrUnavailable is wrapped by the error of a query that no replica has answered.
var ErrUnavailable = errors.New("unavailable")

// Query reads a group's state from any node. It runs on this node's replica if there is one, and
// otherwise on the leader or another replica, which first applies every entry that this node has
// seen. Nodes of different versions exchange A and R by name and as gob: keep the name and the
// field names, and do not rely on the difference between nil and empty.
//
// Never run a query from an apply goroutine or inside a callback of View.
type Query[A, R any] struct {
	untyped *untypedQuery
	read    func(*core.View, A) R // nil if Serve supplies the function
}

// queries has every Query by name. It is complete before main starts.
var queries = map[string]*untypedQuery{}

// NewQuery declares a query that reads the state machine. Assign it to a package-level variable.
// The group applies nothing while read runs, so read must be short.
func NewQuery[A, R any](name string, read func(*core.View, A) R) *Query[A, R] {
	q := &Query[A, R]{read: read}
	q.untyped = declareQuery(name, reflect.TypeFor[A](), reflect.TypeFor[R](), func(r *Replica, args any) (any, error) {
		result, err := q.run(r, *args.(*A), false)
		return &result, err
	})
	return q
}

func declareQuery(name string, args, result reflect.Type, run func(*Replica, any) (any, error)) *untypedQuery {
	if err := errors.Join(encodable(args), encodable(result)); err != nil || queries[name] != nil {
		panic(fmt.Sprintf("query %q is declared twice, or cannot be encoded: %v", name, err))
	}
	queries[name] = &untypedQuery{name, args, result, run}
	return queries[name]
}

// NewServedQuery declares a query that needs more than the state machine. Serve sets the function
// that answers it.
func NewServedQuery[A, R any](name string) *Query[A, R] { return NewQuery[A, R](name, nil) }

// Serve sets the function that answers a query that was declared with NewServedQuery, from a node's
// replicas. If it returns an error, the next replica is asked.
func (q *Query[A, R]) Serve(s *Set, answer func(*Replica, A) (R, error)) {
	s.served.Store(q.untyped.name, answer)
}

// encodable returns an error if gob would silently drop a part of a value of type t.
func encodable(t reflect.Type) error {
	if t.Implements(reflect.TypeFor[encoding.BinaryMarshaler]()) {
		return nil
	}
	switch t.Kind() {
	case reflect.Struct:
		for f := range t.Fields() {
			if !f.IsExported() {
				return fmt.Errorf("%v has the unexported field %s", t, f.Name)
			}
			if err := encodable(f.Type); err != nil {
				return err
			}
		}
	case reflect.Pointer:
		if t.Elem().Kind() != reflect.Struct {
			return fmt.Errorf("%v to a zero value would arrive as nil", t)
		}
		return encodable(t.Elem())
	case reflect.Map:
		return errors.Join(encodable(t.Key()), encodable(t.Elem()))
	case reflect.Slice, reflect.Array:
		return encodable(t.Elem())
	case reflect.Interface, reflect.Func, reflect.Chan:
		return fmt.Errorf("%v has no encoding", t)
	}
	return nil
}

var (
	errStuck  = errors.New("the replica is stalled")
	errBehind = errors.New("the replica is catching up")
)

// run answers from this node's replica. Unless wait is set, it fails while the group is stuck.
func (q *Query[A, R]) run(r *Replica, args A, wait bool) (result R, err error) {
	if q.read != nil {
		err = r.view(wait, func(m *core.View) { result = q.read(m, args) })
		return result, err
	}
	answer, ok := r.set.served.Load(q.untyped.name)
	if !ok {
		return result, errStarting
	}
	if !wait {
		if err := r.view(false, func(*core.View) {}); err != nil {
			return result, err
		}
	}
	if result, err = answer.(func(*Replica, A) (R, error))(r, args); !r.Local() {
		err = ErrNoReplica // the replica was discarded meanwhile
	}
	return result, err
}

// Ask returns a group's answer. Its error wraps ErrUnavailable.
func (q *Query[A, R]) Ask(ctx context.Context, s *Set, group uint64, args A) (R, error) {
	result, _, err := q.askOne(ctx, s, group, args)
	return result, err
}

// askOne queries one group, and returns the result with the node that gave it.
func (q *Query[A, R]) askOne(ctx context.Context, s *Set, group uint64, args A) (result R, node uint64, err error) {
	if r := s.Replica(group); r != nil && r.current() {
		if result, err := q.run(r, args, true); err == nil {
			return result, s.self, nil
		}
	}
	failed := q.untyped.search(ctx, s, []uint64{group}, new(args), func(_, from uint64, answer any) { result, node = *answer.(*R), from })
	return result, node, failed[group]
}

// AskEach returns the answers of several groups, with one request to each node that answers for
// some. A group without an answer is in failed, with an error that wraps ErrUnavailable. Unlike
// Ask, it does not wait for a local replica that is stuck.
func (q *Query[A, R]) AskEach(ctx context.Context, s *Set, ids []uint64, args A) (answers map[uint64]R, failed map[uint64]error) {
	answers = make(map[uint64]R, len(ids))
	return answers, q.untyped.search(ctx, s, ids, &args, func(group, _ uint64, answer any) { answers[group] = *answer.(*R) })
}

// Listing is a Query whose rows are read in portions, so that the group keeps applying.
type Listing[A, T any] struct {
	query      *Query[portionRequest[A], portion[T]]
	perReplica bool
	of         core.Selection
}

type portionRequest[A any] struct {
	Args  A
	At    core.Place
	Limit int
}

type portion[T any] struct {
	Rows []T
	Next core.Place
}

// NewListing declares a query whose rows are read a few at a time. Its function reads up to limit
// rows, and advances the cursor at.
func NewListing[A, T any](name string, read func(m *core.View, args A, at *core.Place, limit int) []T) Listing[A, T] {
	return Listing[A, T]{query: NewQuery(name, func(m *core.View, x portionRequest[A]) portion[T] {
		rows := read(m, x.Args, &x.At, x.Limit)
		return portion[T]{rows, x.At}
	})}
}

// NewServedListing declares a query whose rows are read a few at a time, and which needs more than
// the state machine. Serve sets the function that answers it.
func NewServedListing[A, T any](name string) Listing[A, T] {
	return Listing[A, T]{query: NewServedQuery[portionRequest[A], portion[T]](name)}
}

// Serve sets the function that reads the rows of a listing that was declared with NewServedListing.
func (l Listing[A, T]) Serve(s *Set, read func(r *Replica, args A, at *core.Place, limit int) ([]T, error)) {
	l.query.Serve(s, func(r *Replica, x portionRequest[A]) (portion[T], error) {
		rows, err := read(r, x.Args, &x.At, x.Limit)
		return portion[T]{rows, x.At}, err
	})
}

// PerReplica marks a listing whose cursor is valid only at the replica that made it. The listing
// starts again if another replica takes over, so rows may repeat.
func (l Listing[A, T]) PerReplica() Listing[A, T] {
	l.perReplica = true
	return l
}

// Of narrows a listing. The caller still filters its rows; see core.Selection.
func (l Listing[A, T]) Of(selection core.Selection) Listing[A, T] {
	l.of = selection
	return l
}

// Each calls visit with each portion of up to limit rows. Its error wraps ErrUnavailable.
func (l Listing[A, T]) Each(ctx context.Context, s *Set, group uint64, args A, limit int, visit func([]T)) error {
	var source uint64
	for at := (core.Place{Of: l.of}); !at.Ended(); {
		part, node, err := l.query.askOne(ctx, s, group, portionRequest[A]{args, at, limit})
		if err != nil {
			return err
		}
		if l.perReplica && source != 0 && node != source {
			at, source = core.Place{Of: l.of}, 0
			continue
		}
		at, source = part.Next, node
		visit(part.Rows)
	}
	return nil
}
