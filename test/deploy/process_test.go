package deploy

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// process is the process of a container: the binary in the network namespace of the pod, with its
// own read-only root directory and the user of the chart.
type process struct {
	cmd       *exec.Cmd
	startedAt string
	done      chan struct{} // closed when the process has exited
	exitCode  int           // valid after done is closed
}

func (p *process) signal(s syscall.Signal) { _ = p.cmd.Process.Signal(s) }

// enterScript mounts the volumes, makes the root directory read-only and runs the program in it.
// Its arguments are the root directory, pairs of a directory and its mount path, "--", and the
// command.
const enterScript = `set -e
root=$1; shift
mount --bind "$root" "$root"
while [ "$1" != -- ]; do mount --bind "$1" "$root$2"; shift 2; done
shift
mount -o remount,bind,ro "$root"
exec chroot --userspec=65532:65532 "$root" "$@"`

func (w *worker) startProcess(r *containerState) (*process, error) {
	if w.sandbox == nil {
		return nil, errors.New("the pod has no network namespace")
	}
	root := filepath.Join("pods", w.pod.Metadata.UID, r.Name)
	for _, dir := range []string{"", "data", "tmp", "etc"} {
		if err := os.MkdirAll(w.k.path(filepath.Join(root, dir)), 0o755); err != nil {
			return nil, err
		}
	}
	if err := os.WriteFile(w.k.path(filepath.Join(root, "etc", "resolv.conf")), []byte("nameserver "+gateway+"\n"),
		0o644); err != nil {
		return nil, err
	}
	if err := copyBinary(w.k.programOf(r.Image), w.k.path(filepath.Join(root, "mainstem"))); err != nil {
		return nil, err
	}
	env, err := w.environment(r)
	if err != nil {
		return nil, err
	}
	args := []string{"-t", fmt.Sprint(w.sandbox.pid()), "-n", "unshare", "--mount", "--propagation", "private",
		"sh", "-c", enterScript, "sh", w.k.path(root)}
	for _, m := range r.VolumeMounts {
		dir, err := w.volumeDir(m.Name)
		if err == nil {
			err = os.MkdirAll(w.k.path(filepath.Join(root, m.MountPath)), 0o755)
		}
		if err != nil {
			return nil, err
		}
		args = append(args, dir, m.MountPath)
	}
	args = append(append(args, "--", "/mainstem"), r.Args...)
	log, err := os.OpenFile(w.k.path(fmt.Sprintf("%s-%s.log", w.pod.Metadata.Name, r.Name)),
		os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	p := &process{cmd: exec.Command("nsenter", args...), startedAt: time.Now().UTC().Format(time.RFC3339),
		done: make(chan struct{})}
	p.cmd.Env, p.cmd.Stdout, p.cmd.Stderr = append(env, "PATH="+os.Getenv("PATH")), log, log
	if err := p.cmd.Start(); err != nil {
		return nil, err
	}
	go func() {
		_ = p.cmd.Wait()
		p.exitCode = p.cmd.ProcessState.ExitCode()
		close(p.done)
	}()
	return p, nil
}

// volumeDir returns the directory of a volume of the pod.
func (w *worker) volumeDir(name string) (string, error) {
	for _, v := range w.pod.Spec.Volumes {
		switch {
		case v.Name != name:
		case v.PersistentVolumeClaim != nil:
			return w.k.volumeDir(v.PersistentVolumeClaim.ClaimName)
		case v.Secret != nil:
			return w.k.secretFiles(v.Secret.SecretName, filepath.Join("pods", w.pod.Metadata.UID, "volumes", name))
		}
	}
	return w.k.makeDir(filepath.Join("pods", w.pod.Metadata.UID, "volumes", name))
}

// environment returns the environment of a container. A variable can refer to the variables before
// it.
func (w *worker) environment(r *containerState) (env []string, err error) {
	known := map[string]string{}
	for _, v := range r.Env {
		value := v.Value
		switch from := v.ValueFrom; {
		case from != nil && from.FieldRef != nil && from.FieldRef.FieldPath == "metadata.name":
			value = w.pod.Metadata.Name
		case from != nil && from.SecretKeyRef != nil:
			if value, err = w.k.secret(from.SecretKeyRef.Name, from.SecretKeyRef.Key); err != nil {
				return nil, err
			}
		case from != nil:
			return nil, fmt.Errorf("%s has a source that this test does not support", v.Name)
		}
		for name, known := range known {
			value = strings.ReplaceAll(value, "$("+name+")", known)
		}
		known[v.Name] = value
		env = append(env, v.Name+"="+value)
	}
	return env, nil
}

func (k *kubelet) secret(name, key string) (string, error) {
	data, err := k.secretData(name)
	return string(data[key]), err
}

func (k *kubelet) secretData(name string) (map[string][]byte, error) {
	var s struct{ Data map[string][]byte }
	err := k.get("/api/v1/namespaces/"+namespace+"/secrets/"+name, &s)
	return s.Data, err
}

// secretFiles writes the data of a Secret to a directory and returns its path.
func (k *kubelet) secretFiles(name, dir string) (string, error) {
	data, err := k.secretData(name)
	if err != nil {
		return "", err
	}
	path, err := k.makeDir(dir)
	for file, content := range data {
		if err == nil {
			err = os.WriteFile(filepath.Join(path, file), content, 0o644)
		}
	}
	return path, err
}

// copyBinary copies the binary to a root directory if it is not there yet.
func copyBinary(from, to string) error {
	if _, err := os.Stat(to); err == nil {
		return nil
	}
	content, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	return os.WriteFile(to, content, 0o755)
}
