package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"time"
)

// Image is a container image with a single layer and no base image.
type Image struct {
	Names      []string // image references, including the tag
	User       string   // "uid:gid"; empty is root
	Entrypoint []string
	Labels     map[string]string
	Created    time.Time // also the modification time of every file
	Compress   bool      // gzip the layer for a registry; a local runtime loads an uncompressed one faster
	Platforms  []Platform
}

// Platform holds an image's files for one architecture.
type Platform struct {
	Architecture string // as GOARCH
	Files        []File
}

// File is a program in an image. It is owned by root and executable by all users.
type File struct {
	Path    string // absolute
	Content []byte
}

// Media types of the OCI image format specification, version 1.
const (
	typeIndex    = "application/vnd.oci.image.index.v1+json"
	typeManifest = "application/vnd.oci.image.manifest.v1+json"
	typeConfig   = "application/vnd.oci.image.config.v1+json"
	typeLayer    = "application/vnd.oci.image.layer.v1.tar"
	typeGzipped  = typeLayer + "+gzip"
)

// descriptor refers to a blob in the archive.
type descriptor struct {
	MediaType   string            `json:"mediaType"`
	Digest      string            `json:"digest"`
	Size        int               `json:"size"`
	Platform    *platform         `json:"platform,omitempty"`
	Annotations map[string]string `json:"annotations,omitempty"`
}

type platform struct {
	Architecture string `json:"architecture"`
	OS           string `json:"os"`
}

type runConfig struct {
	User       string            `json:"User,omitempty"`
	Entrypoint []string          `json:"Entrypoint,omitempty"`
	Labels     map[string]string `json:"Labels,omitempty"`
}

type rootFS struct {
	Type    string   `json:"type"`
	DiffIDs []string `json:"diff_ids"`
}

type imageConfig struct {
	Created      time.Time `json:"created"`
	Architecture string    `json:"architecture"`
	OS           string    `json:"os"`
	Config       runConfig `json:"config"`
	RootFS       rootFS    `json:"rootfs"`
}

type manifest struct {
	SchemaVersion int          `json:"schemaVersion"`
	MediaType     string       `json:"mediaType"`
	Config        descriptor   `json:"config"`
	Layers        []descriptor `json:"layers"`
}

type index struct {
	SchemaVersion int          `json:"schemaVersion"`
	MediaType     string       `json:"mediaType"`
	Manifests     []descriptor `json:"manifests"`
}

// dockerManifest is the manifest that docker load reads. Its paths point to the OCI blobs.
type dockerManifest struct {
	Config   string
	RepoTags []string
	Layers   []string
}

// Write writes the image as a tar file with an OCI image layout, and returns the image's digest. Like
// docker save since version 25, it adds the manifest.json that docker load needs. An image for several
// architectures is an index with one manifest for each; docker load gets the first.
func (i *Image) Write(w io.Writer) (digest string, err error) {
	a := archive{tar: tar.NewWriter(w), time: i.Created}
	var manifests []descriptor
	var docker dockerManifest
	for n, p := range i.Platforms {
		manifestAt, configAt, layerAt, err := i.platform(&a, p)
		if err != nil {
			return "", err
		}
		manifests = append(manifests, manifestAt)
		if n == 0 {
			docker = dockerManifest{Config: blobPath(configAt), RepoTags: i.Names, Layers: []string{blobPath(layerAt)}}
		}
	}
	image := manifests[0]
	if len(manifests) > 1 {
		image = a.json(typeIndex, index{SchemaVersion: 2, MediaType: typeIndex, Manifests: manifests})
	}

	x := index{SchemaVersion: 2, MediaType: typeIndex}
	for _, name := range i.Names {
		named := image
		_, tag, _ := strings.Cut(path.Base(name), ":")
		named.Annotations = map[string]string{
			"io.containerd.image.name":          name, // ctr images import and kind take the name from here
			"org.opencontainers.image.ref.name": tag,
		}
		x.Manifests = append(x.Manifests, named)
	}
	a.file("index.json", encode(x))
	a.file("manifest.json", encode([]dockerManifest{docker}))
	a.file("oci-layout", []byte(`{"imageLayoutVersion":"1.0.0"}`))
	return image.Digest, a.close()
}

// platform writes the layer, the configuration and the manifest for one architecture.
func (i *Image) platform(a *archive, p Platform) (manifestAt, configAt, layerAt descriptor, err error) {
	layer, err := i.layer(p.Files)
	if err != nil {
		return
	}
	plain := digestOf(layer)
	if i.Compress {
		layerAt = a.blob(typeGzipped, compress(layer))
	} else {
		layerAt = a.blob(typeLayer, layer)
	}
	configAt = a.json(typeConfig, imageConfig{
		Created: i.Created, Architecture: p.Architecture, OS: "linux",
		Config: runConfig{User: i.User, Entrypoint: i.Entrypoint, Labels: i.Labels},
		RootFS: rootFS{Type: "layers", DiffIDs: []string{plain}},
	})
	manifestAt = a.json(typeManifest, manifest{
		SchemaVersion: 2, MediaType: typeManifest, Config: configAt, Layers: []descriptor{layerAt},
	})
	manifestAt.Platform = &platform{Architecture: p.Architecture, OS: "linux"}
	return
}

func compress(content []byte) []byte {
	var b bytes.Buffer
	w := gzip.NewWriter(&b) // the header has no time or name, so the output is reproducible
	if _, err := w.Write(content); err != nil {
		panic(err) // writing to a buffer cannot fail
	}
	if err := w.Close(); err != nil {
		panic(err)
	}
	return b.Bytes()
}

// layer returns a tar file of the files, sorted by path.
func (i *Image) layer(files []File) ([]byte, error) {
	files = slices.Clone(files)
	slices.SortFunc(files, func(a, b File) int { return strings.Compare(a.Path, b.Path) })
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, f := range files {
		if path.Dir(f.Path) != "/" || path.Clean(f.Path) != f.Path {
			return nil, fmt.Errorf("%q: only files right below / are supported", f.Path)
		}
		header := &tar.Header{
			Typeflag: tar.TypeReg, Name: f.Path[1:], Size: int64(len(f.Content)), Mode: 0o755,
			ModTime: i.Created, Format: tar.FormatUSTAR,
		}
		if err := w.WriteHeader(header); err != nil {
			return nil, err
		}
		if _, err := w.Write(f.Content); err != nil {
			return nil, err
		}
	}
	if err := w.Close(); err != nil {
		return nil, err
	}
	return b.Bytes(), nil
}

// archive writes files into a tar file and keeps the first error.
type archive struct {
	tar  *tar.Writer
	time time.Time
	err  error
}

func (a *archive) file(name string, content []byte) {
	if a.err != nil {
		return
	}
	header := &tar.Header{
		Typeflag: tar.TypeReg, Name: name, Size: int64(len(content)), Mode: 0o644,
		ModTime: a.time, Format: tar.FormatUSTAR,
	}
	if a.err = a.tar.WriteHeader(header); a.err == nil {
		_, a.err = a.tar.Write(content)
	}
}

// blob writes content to a file that is named after its digest.
func (a *archive) blob(mediaType string, content []byte) descriptor {
	d := descriptor{MediaType: mediaType, Digest: digestOf(content), Size: len(content)}
	a.file(blobPath(d), content)
	return d
}

func digestOf(content []byte) string {
	sum := sha256.Sum256(content)
	return "sha256:" + hex.EncodeToString(sum[:])
}

func (a *archive) json(mediaType string, value any) descriptor {
	return a.blob(mediaType, encode(value))
}

func (a *archive) close() error {
	if a.err != nil {
		return a.err
	}
	return a.tar.Close()
}

func blobPath(d descriptor) string {
	return "blobs/" + strings.Replace(d.Digest, ":", "/", 1)
}

// encode returns deterministic JSON: struct fields in declaration order, and maps sorted by key.
func encode(value any) []byte {
	b, err := json.Marshal(value)
	if err != nil {
		panic(fmt.Sprintf("encode %T: %v", value, err)) // only this package's types are encoded
	}
	return b
}
