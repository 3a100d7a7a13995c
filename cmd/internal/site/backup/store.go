package backup

import (
	"errors"
	"fmt"
	"os"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/internal/secretfile"
	"github.com/understudy-mq/understudy/internal/textfile"
)

// StoreFiles say how to reach an S3 store. CA and Credentials are paths, which may be empty.
type StoreFiles struct{ Endpoint, Region, CA, Credentials string }

// Read returns the values with the contents of the files.
func (s StoreFiles) Read() (api.BackupStore, error) {
	store := api.BackupStore{Endpoint: s.Endpoint, Region: s.Region}
	if s.CA != "" {
		pem, err := textfile.ReadPEM(s.CA)
		if err != nil {
			return store, fmt.Errorf("--s3-ca: %w", err)
		}
		store.CA = string(pem)
	}
	if s.Credentials == "" {
		return store, nil
	}
	text, err := os.ReadFile(s.Credentials)
	if err != nil { // the path is left out, because the keys themselves may have been given
		return store, fmt.Errorf("--s3-credentials-file: %w", errors.Unwrap(err))
	}
	keys, err := secretfile.Login(text, "ACCESS_KEY:SECRET_KEY")
	if err != nil {
		return store, fmt.Errorf("--s3-credentials-file: %w", err)
	}
	store.AccessKey, store.SecretKey = keys[0], keys[1]
	return store, nil
}
