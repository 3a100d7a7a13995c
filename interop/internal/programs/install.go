package programs

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// tries is the number of attempts at an installation.
const tries = 3

// Install returns a directory in the user's cache, named by key, which should contain the pinned
// versions. On first use it calls fill with the empty directory. The test fails if fill fails three
// times.
func Install(t testing.TB, key string, fill func(dir string) error) string {
	t.Helper()
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatalf("where to keep clients: %v", err)
	}
	dir := filepath.Join(cache, "understudy-clients", key)
	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
		t.Fatal(err)
	}
	lock, err := os.OpenFile(dir+".lock", os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = lock.Close() }() // closing the file releases the lock
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		t.Fatalf("locking %s: %v", lock.Name(), err)
	}
	for try := 1; ; try++ { // a registry's transient failure must not fail the test
		err := fillOnce(dir, fill)
		if err == nil {
			return dir
		}
		if try == tries {
			t.Fatalf("installing %s: %v", key, err)
		}
		t.Logf("installing %s, once more: %v", key, err)
	}
}

// fillOnce calls fill, unless an earlier call has completed.
func fillOnce(dir string, fill func(dir string) error) error {
	done := filepath.Join(dir, ".complete")
	if _, err := os.Stat(done); err == nil {
		return nil
	}
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	if err := fill(dir); err != nil {
		return err
	}
	return os.WriteFile(done, nil, 0o644)
}

// Run runs a command of an installation in the directory; the error holds what it printed.
func Run(dir, name string, args ...string) error {
	cmd := exec.Command(name, args...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w (`make interop` installs what is missing with apt-get)\n%s", name, strings.Join(args, " "), err, out)
	}
	return nil
}

// Conda returns the directory with the programs of packages (name=version) from conda-forge.
func Conda(t testing.TB, key string, packages ...string) string {
	t.Helper()
	return filepath.Join(Install(t, key, func(dir string) error {
		create := []string{"create", "-y", "-q", "-p", filepath.Join(dir, "env"), "-c", "conda-forge"}
		return Run(dir, "micromamba", append(create, packages...)...)
	}), "env", "bin")
}

// Python returns a client that runs the .py files in the directory programs of the test's package,
// with the packages (name==version) and what they depend on in a virtual environment.
func Python(t testing.TB, key string, packages ...string) Client {
	t.Helper()
	dir := Install(t, key, func(dir string) error {
		if err := Run(dir, "python3", "-m", "venv", "."); err != nil {
			return err
		}
		return Run(dir, "bin/python", append([]string{"-m", "pip", "install", "--quiet", "--disable-pip-version-check"}, packages...)...)
	})
	return func(program string, args ...string) *exec.Cmd {
		cmd := exec.Command(filepath.Join(dir, "bin", "python"),
			append([]string{"-u", filepath.Join("programs", program+".py")}, args...)...)
		cmd.Env = append(os.Environ(), "PYTHONDONTWRITEBYTECODE=1")
		return cmd
	}
}

// Pika returns a client that runs Python programs with the version of pika that is tested.
func Pika(t testing.TB) Client {
	t.Helper()
	const version = "1.4.4"
	return Python(t, "pika-"+version, "pika=="+version)
}

// Celery returns a client that runs Python programs with the versions of Celery and kombu that are tested.
func Celery(t testing.TB) Client {
	t.Helper()
	const celery, kombu = "5.7.0", "5.7.0"
	return Python(t, "celery-"+celery+"-"+kombu, "celery=="+celery, "kombu=="+kombu)
}

// StompPy returns a client that runs Python programs with the version of stomp.py that is tested.
func StompPy(t testing.TB) Client {
	t.Helper()
	const version = "9.0.0"
	return Python(t, "stomp.py-"+version, "stomp.py=="+version)
}

// Paho returns a client that runs Python programs with the version of Paho that is tested.
func Paho(t testing.TB) Client {
	t.Helper()
	const version = "2.2.0"
	return Python(t, "paho-mqtt-"+version, "paho-mqtt=="+version)
}

// Proton returns a client that runs Python programs with the version of Qpid Proton that is tested.
func Proton(t testing.TB) Client {
	t.Helper()
	const version = "0.40.0"
	return Python(t, "proton-"+version, "python-qpid-proton=="+version)
}

// Rhea returns a client that runs JavaScript programs with the version of rhea that is tested.
func Rhea(t testing.TB) Client {
	t.Helper()
	const version = "3.0.5"
	return Node(t, "rhea-"+version, "rhea@"+version)
}

// GoModule returns a temporary copy of a module: path@version, or the path of one in go.mod.
func GoModule(t testing.TB, module string) string {
	t.Helper()
	var found struct{ Dir string }
	out, err := exec.Command("go", "mod", "download", "-json", module).Output()
	if err == nil {
		err = json.Unmarshal(out, &found)
	}
	if err != nil {
		t.Fatalf("go mod download %s: %v\n%s", module, err, out)
	}
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(found.Dir)); err != nil {
		t.Fatal(err)
	}
	return dir
}

// Maven returns a Java class path of the jar files that a pom.xml pins, kept under a hash of it.
func Maven(t testing.TB, pom string) string {
	t.Helper()
	text, err := os.ReadFile(pom)
	if err != nil {
		t.Fatal(err)
	}
	return Install(t, fmt.Sprintf("java-%x", sha256.Sum256(text)), func(dir string) error {
		if err := os.WriteFile(filepath.Join(dir, "pom.xml"), text, 0o644); err != nil {
			return err
		}
		return Run(dir, "mvn", "--batch-mode", "--quiet", "dependency:copy-dependencies", "-DoutputDirectory="+dir)
	}) + "/*"
}

// Java returns a client that runs the classes in the directory programs of the test's package, with
// the libraries that its pom.xml pins. A program is a class with its name, each word with a
// capital.
func Java(t testing.TB) Client {
	t.Helper()
	return JavaWith(t, "programs/pom.xml")
}

// JavaNativeAccess keeps Java's warning about Netty's native library out of a program's output.
const JavaNativeAccess = "--enable-native-access=ALL-UNNAMED"

// JavaWith returns a client that runs the test's Java programs with the libraries of the given
// pom.xml.
func JavaWith(t testing.TB, pom string) Client {
	t.Helper()
	path := Maven(t, pom)
	sources, err := filepath.Glob("programs/*.java")
	if err != nil {
		t.Fatal(err)
	}
	classes := t.TempDir()
	if err := Run(".", "javac",
		append([]string{"-Xlint:all,-try,-classfile", "-Werror", "-cp", path, "-d", classes}, sources...)...); err != nil {
		t.Fatal(err)
	}
	return func(program string, args ...string) *exec.Cmd {
		class := ""
		for word := range strings.SplitSeq(program, "-") {
			class += strings.ToUpper(word[:1]) + word[1:]
		}
		fixed := []string{"-XX:TieredStopAtLevel=1", JavaNativeAccess, "-cp", classes + ":" + path, class}
		return exec.Command("java", append(fixed, args...)...)
	}
}

// Node returns a client that runs the .js files in the directory programs of the test's package,
// with the npm packages (name@version) and what they depend on.
func Node(t testing.TB, key string, packages ...string) Client {
	t.Helper()
	dir := NodeModules(t, key, packages...)
	return func(program string, args ...string) *exec.Cmd {
		cmd := exec.Command("node", append([]string{filepath.Join("programs", program+".js")}, args...)...)
		cmd.Env = append(os.Environ(), "NODE_PATH="+filepath.Join(dir, "node_modules"))
		return cmd
	}
}

// NodeModules returns a directory whose node_modules has the packages.
func NodeModules(t testing.TB, key string, packages ...string) string {
	t.Helper()
	return Install(t, key, func(dir string) error {
		return Run(dir, "npm",
			append([]string{"install", "--no-package-lock", "--ignore-scripts", "--no-audit", "--no-fund"}, packages...)...)
	})
}
