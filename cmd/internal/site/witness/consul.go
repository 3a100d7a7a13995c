package witness

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"strconv"
	"strings"
)

// consul is a key in Consul's KV store. Its version is the ModifyIndex.
type consul struct {
	*client
	key, datacenter string
}

func (c *consul) call(ctx context.Context, m member, method string, query url.Values, body []byte) (answer, error) {
	token, err := c.token()
	if err != nil {
		return answer{}, err
	}
	if c.datacenter != "" {
		query.Set("dc", c.datacenter)
	}
	r := c.request(ctx, m, method, "/v1/kv/"+c.key, query, body)
	if token != "" {
		r.Header.Set("X-Consul-Token", token)
	}
	return c.do(r)
}

func (c *consul) get(ctx context.Context, m member) ([]byte, Version, error) {
	a, err := c.call(ctx, m, http.MethodGet, url.Values{"consistent": {""}}, nil)
	switch {
	case err != nil:
		return nil, "", err
	case a.status == http.StatusNotFound && a.header.Get("X-Consul-Index") != "":
		return nil, "", nil
	case a.status != http.StatusOK:
		return nil, "", a.refusal()
	}
	var entries []struct {
		Key         string
		Value       []byte
		ModifyIndex uint64
	}
	if json.Unmarshal(a.body, &entries) != nil || len(entries) != 1 || entries[0].Key != c.key || entries[0].ModifyIndex == 0 {
		return nil, "", errMalformed
	}
	return entries[0].Value, Version(strconv.FormatUint(entries[0].ModifyIndex, 10)), nil
}

func (c *consul) swap(ctx context.Context, m member, version Version, value []byte) error {
	a, err := c.call(ctx, m, http.MethodPut, url.Values{"cas": {cmp.Or(string(version), "0")}}, value)
	switch result := strings.TrimSpace(string(a.body)); {
	case err != nil:
		return err
	case a.status != http.StatusOK:
		return a.refusal()
	case result == "true":
		return nil
	case result == "false":
		return ErrConflict
	}
	return errMalformed
}
