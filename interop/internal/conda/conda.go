package conda

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// Install returns the path of a file in the environment env, a directory in the user's cache. If
// the file is missing, it creates the environment with the package.
func Install(env, file, pkg string) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	prefix := filepath.Join(cache, env)
	path := filepath.Join(prefix, file)
	if _, err := os.Stat(path); err == nil {
		return path, nil
	}
	if out, err := exec.Command("micromamba", "create", "-y", "-q", "-p", prefix, "-c", "conda-forge", pkg).CombinedOutput(); err != nil {
		return "", fmt.Errorf("installing %s with micromamba: %w\n%s", pkg, err, out)
	}
	return path, nil
}
