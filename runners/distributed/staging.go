package distributed

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"

	jobpb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/jobmanagement_v1"
	pipepb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/pipeline_v1"
	"google.golang.org/protobuf/proto"
)

const (
	// noBinary is the value of [Runner.WorkerBinary] that skips staging, for workers that already have the binary.
	noBinary = "none"
	// workerPlatform is the assumed platform of the cluster's machines.
	workerPlatform = "linux/amd64"
	// chunkSize is the number of file bytes per message. Many servers limit messages to 4 MB.
	chunkSize = 1 << 20
)

// workerBinary returns the path of the binary to stage for launched workers, or "" if none is needed. The system
// argument is this program's platform.
func (r *Runner) workerBinary(system string) (string, error) {
	mode, _ := r.launchMode()
	switch {
	case mode == "" || r.WorkerBinary == noBinary:
		return "", nil
	case r.WorkerBinary != "":
		return r.WorkerBinary, nil
	case system != workerPlatform:
		return "", fmt.Errorf("distributed: this program is built for %s, but the workers need a binary for %s; build one with GOOS=linux GOARCH=amd64 CGO_ENABLED=0 go build -o FILE, and submit the job with -worker-binary=FILE; if the binary is already on the machines or in the image, use -worker-binary=%s", system, workerPlatform, noBinary)
	}
	return os.Executable()
}

// binaryArtifact returns the Beam artifact description of the binary at path.
func binaryArtifact(path string) (*pipepb.ArtifactInformation, error) {
	hash := sha256.New()
	f, err := os.Open(path)
	if err == nil {
		defer f.Close()
		_, err = io.Copy(hash, f)
	}
	if err != nil {
		return nil, fmt.Errorf("distributed: reading the worker binary (-worker-binary): %w", err)
	}
	sum := hex.EncodeToString(hash.Sum(nil))
	// Workers of several jobs may store their artifacts in one directory. The hash in the name keeps them from
	// running another version of the program.
	payload, err := proto.Marshal(&pipepb.ArtifactFilePayload{Path: sum[:16] + "-" + filepath.Base(path), Sha256: sum})
	return &pipepb.ArtifactInformation{TypeUrn: "beam:artifact:type:file:v1", TypePayload: payload, RoleUrn: "beam:artifact:role:go_worker_binary:v1"}, err
}

// stageBinary uploads the worker binary, if any, to the artifact staging service named in prepared.
func (j *job) stageBinary(prepared *jobpb.PrepareJobResponse) error {
	if j.workerBinaryPath == "" {
		return nil
	}
	at := replaceLocalHost(prepared.GetArtifactStagingEndpoint().GetUrl(), j.runner.Endpoint)
	if at == "" {
		return fmt.Errorf("distributed: the job service at %s does not support artifact staging; put the program on the cluster's machines or into the image, and use -worker-binary=%s", j.runner.Endpoint, noBinary)
	}
	conn, err := j.runner.Security.Dial(at, nil)
	if err != nil {
		return err
	}
	err = serveFile(j.ctx, jobpb.NewArtifactStagingServiceClient(conn), prepared.GetStagingSessionToken(), j.workerBinaryPath)
	if err = errors.Join(err, conn.Close()); err != nil {
		return fmt.Errorf("distributed: staging the worker binary %s at %s: %w", j.workerBinaryPath, at, err)
	}
	return nil
}

// replaceLocalHost replaces an unspecified or loopback host in the first address with the host of the second address.
// Beam's job service advertises the value of its --job-host flag, such as 0.0.0.0 or localhost, which remote clients
// cannot connect to.
func replaceLocalHost(at, other string) string {
	host, port, err := net.SplitHostPort(at)
	known, _, unknown := net.SplitHostPort(other)
	if err != nil || unknown != nil || host != "localhost" && !net.ParseIP(host).IsUnspecified() && !net.ParseIP(host).IsLoopback() {
		return at
	}
	return net.JoinHostPort(known, port)
}

// serveFile serves a staging service's requests until the service closes the stream. It always sends the file at
// path, so that the service cannot read other local files.
func serveFile(ctx context.Context, client jobpb.ArtifactStagingServiceClient, token, path string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := client.ReverseArtifactRetrievalService(ctx)
	if err != nil {
		return err
	}
	err = stream.Send(&jobpb.ArtifactResponseWrapper{StagingToken: token})
	for {
		if err != nil && !errors.Is(err, io.EOF) { // if Send returns EOF, Recv returns the reason
			return err
		}
		request, ended := stream.Recv()
		if errors.Is(ended, io.EOF) {
			return stream.CloseSend()
		}
		if ended != nil {
			return ended
		}
		switch r := request.GetRequest().(type) {
		case *jobpb.ArtifactRequestWrapper_ResolveArtifact:
			err = stream.Send(&jobpb.ArtifactResponseWrapper{Response: &jobpb.ArtifactResponseWrapper_ResolveArtifactResponse{
				ResolveArtifactResponse: &jobpb.ResolveArtifactsResponse{Replacements: r.ResolveArtifact.GetArtifacts()}}})
		case *jobpb.ArtifactRequestWrapper_GetArtifact:
			err = sendFile(stream, path)
		default:
			return fmt.Errorf("the staging service sent the unknown request %T", r)
		}
	}
}

// sendFile sends the file at path in chunks.
func sendFile(stream jobpb.ArtifactStagingService_ReverseArtifactRetrievalServiceClient, path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	chunk := make([]byte, chunkSize)
	for {
		n, err := io.ReadFull(f, chunk)
		last := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
		if err != nil && !last {
			return err
		}
		// Some runners drop the data of the last message, so that message is empty.
		if n > 0 {
			if err := stream.Send(chunkResponse(chunk[:n], false)); err != nil {
				return err
			}
		}
		if last {
			return stream.Send(chunkResponse(nil, true))
		}
	}
}

func chunkResponse(data []byte, last bool) *jobpb.ArtifactResponseWrapper {
	return &jobpb.ArtifactResponseWrapper{IsLast: last, Response: &jobpb.ArtifactResponseWrapper_GetArtifactResponse{
		GetArtifactResponse: &jobpb.GetArtifactResponse{Data: data}}}
}
