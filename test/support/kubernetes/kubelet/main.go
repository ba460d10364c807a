// The port-forward endpoint of a kubelet, for pods that are processes on this machine.
//
// Usage: kubelet ADDRESS CERTIFICATE KEY FOLDER
//
// FOLDER has a file NAMESPACE.POD for each running pod, with its loopback IP address. A recreated pod has a new address.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/kubelet/pkg/cri/streaming/portforward"
)

// sandbox is one incarnation of a pod. As with a container runtime, a session does not follow a recreated pod.
type sandbox struct{ file, ip string }

func (s sandbox) PortForward(_ context.Context, _ string, _ types.UID, port int32, stream io.ReadWriteCloser) error {
	defer stream.Close()
	if ip, err := os.ReadFile(s.file); err != nil || string(ip) != s.ip {
		return fmt.Errorf("failed to find sandbox %q in store: not found", filepath.Base(s.file))
	}
	conn, err := net.Dial("tcp", net.JoinHostPort(s.ip, strconv.Itoa(int(port))))
	if err != nil {
		return fmt.Errorf("failed to connect to localhost:%d inside namespace: %w", port, err)
	}
	defer conn.Close()
	done := make(chan error, 2)
	go func() { _, err := io.Copy(stream, conn); done <- err }()
	go func() { _, err := io.Copy(conn, stream); done <- err }()
	return <-done
}

func main() {
	address, certificate, key, folder := os.Args[1], os.Args[2], os.Args[3], os.Args[4]
	http.HandleFunc("/portForward/{namespace}/{pod}", func(w http.ResponseWriter, r *http.Request) {
		pod := r.PathValue("pod")
		file := filepath.Join(folder, r.PathValue("namespace")+"."+pod)
		ip, err := os.ReadFile(file)
		if err != nil {
			http.Error(w, "pod does not exist", http.StatusNotFound)
			return
		}
		portforward.ServePortForward(w, r, sandbox{file, string(ip)}, pod, "", &portforward.V4Options{},
			time.Hour, 30*time.Second, portforward.SupportedProtocols)
	})
	log.Fatal(http.ListenAndServeTLS(address, certificate, key, nil))
}
