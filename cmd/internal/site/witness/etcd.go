package witness

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"sync/atomic"
)

// etcd is a key behind etcd's JSON gateway. Its version is the mod_revision.
type etcd struct {
	*client
	key     []byte
	session atomic.Pointer[string] // the token that the last login returned
}

type object = map[string]any

// etcdAnswer has the fields of the answers to a login, a range and a transaction.
type etcdAnswer struct {
	Header *struct{}
	Token  string
	Kvs    []struct {
		Key, Value  []byte
		ModRevision uint64 `json:"mod_revision,string"`
	}
	Succeeded bool
	Responses []json.RawMessage
}

func (e *etcd) post(ctx context.Context, m member, path, session string, request object) (result etcdAnswer, err error) {
	body, _ := json.Marshal(request) // it holds only strings and bytes
	r := e.request(ctx, m, http.MethodPost, path, nil, body)
	r.Header.Set("Content-Type", "application/json")
	if session != "" {
		r.Header.Set("Authorization", session)
	}
	a, err := e.do(r)
	switch {
	case err != nil:
		return result, err
	case a.status != http.StatusOK:
		e.session.Store(nil) // the session token may have expired
		return result, etcdRefusal(a)
	case json.Unmarshal(a.body, &result) != nil || result.Header == nil:
		return result, errMalformed
	}
	return result, nil
}

// etcdRefusal converts etcd's error response to an error, with advice for the failures that etcd's
// default settings cause.
func etcdRefusal(a answer) error {
	switch {
	case a.status == http.StatusNotFound:
		return fmt.Errorf("%w: set enable-grpc-gateway to true in etcd's configuration file", a.refusal())
	case bytes.Contains(a.body, []byte("database space exceeded")):
		return fmt.Errorf("%w: etcd is full; compact and defragment it, run `etcdctl alarm disarm`, and set auto-compaction-retention", a.refusal())
	}
	return a.refusal()
}

// call sends a request to etcd. It logs in first if there are credentials and no session.
func (e *etcd) call(ctx context.Context, m member, path string, request object) (etcdAnswer, error) {
	if e.tokenFile == "" {
		return e.post(ctx, m, path, "", request)
	}
	if session := e.session.Load(); session != nil {
		// Repeating a transaction is safe: if the first took effect, the condition of the second fails.
		if result, err := e.post(ctx, m, path, *session, request); err == nil || e.session.Load() == session {
			return result, err
		}
	}
	name, password, err := e.pair("USER:PASSWORD")
	if err != nil {
		return etcdAnswer{}, err
	}
	login, err := e.post(ctx, m, "/v3/auth/authenticate", "", object{"name": name, "password": password})
	if err != nil {
		return login, err
	}
	e.session.Store(&login.Token)
	return e.post(ctx, m, path, login.Token, request)
}

func (e *etcd) get(ctx context.Context, m member) ([]byte, Version, error) {
	result, err := e.call(ctx, m, "/v3/kv/range", object{"key": e.key})
	switch {
	case err != nil || len(result.Kvs) == 0:
		return nil, "", err
	case len(result.Kvs) > 1 || !bytes.Equal(result.Kvs[0].Key, e.key) || result.Kvs[0].ModRevision == 0:
		return nil, "", errMalformed
	}
	return result.Kvs[0].Value, Version(strconv.FormatUint(result.Kvs[0].ModRevision, 10)), nil
}

func (e *etcd) swap(ctx context.Context, m member, version Version, value []byte) error {
	result, err := e.call(ctx, m, "/v3/kv/txn", object{
		"compare": []object{{"key": e.key, "target": "MOD", "result": "EQUAL", "mod_revision": cmp.Or(version, "0")}},
		"success": []object{{"request_put": object{"key": e.key, "value": value}}},
	})
	switch {
	case err != nil:
		return err
	case !result.Succeeded:
		return ErrConflict
	case len(result.Responses) != 1:
		return errMalformed
	}
	return nil
}
