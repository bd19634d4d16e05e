// A file system for RocksDB that hands the contents and names of files to file_system.rs. The C API cannot define one.
// Directories and locks stay with the default file system.

#include <cstdint>
#include <memory>
#include <string>

#include "rocksdb/env.h"
#include "rocksdb/file_system.h"

using namespace rocksdb;
using std::string;
using std::unique_ptr;

// The private definition of RocksDB's db/c.cc.
struct rocksdb_env_t {
  Env* rep;
  bool is_default;
};

// These three mirror the types of file_system.rs. A call that fails passes its status to phantomdb_set_status.
struct Handle;
enum class Failure : uint8_t { kOther, kNotFound, kDiskFull, kCorruption };
struct Calls {
  Handle* (*create)(IOStatus*, const char* path);
  Handle* (*open)(IOStatus*, const char* path);
  void (*remove)(IOStatus*, const char* path);
  void (*rename)(IOStatus*, const char* from, const char* to);
  void (*link)(IOStatus*, const char* from, const char* to);
  size_t (*read)(IOStatus*, const Handle*, uint64_t offset, char* bytes, size_t count);
  void (*write)(IOStatus*, const Handle*, uint64_t offset, const char* bytes, size_t count);
  uint64_t (*len)(IOStatus*, const Handle*);
  void (*sync)(IOStatus*, const Handle*);
  void (*close)(Handle*);
};

namespace {

using Io = const IOOptions&;
using Debug = IODebugContext*;

// A file that is being written is synced after this many bytes, so that its last sync does not hold up the Raft log's.
constexpr uint64_t kBytesPerSync = 8 << 20;

template <class Function, class... Arguments>
IOStatus Call(Function function, Arguments... arguments) {
  IOStatus status;
  function(&status, arguments...);
  return status;
}

class File {
 public:
  File(const Calls* calls, Handle* handle) : calls_(calls), handle_(handle, calls->close) {}

  IOStatus Read(uint64_t offset, size_t count, Slice* result, char* scratch) const {
    IOStatus status;
    *result = Slice(scratch, count == 0 ? 0 : calls_->read(&status, handle_.get(), offset, scratch, count));
    return status;
  }
  IOStatus Write(uint64_t offset, const Slice& data) {
    return data.empty() ? IOStatus::OK() : Call(calls_->write, handle_.get(), offset, data.data(), data.size());
  }
  IOStatus Size(uint64_t* size) const {
    IOStatus status;
    *size = calls_->len(&status, handle_.get());
    return status;
  }
  IOStatus Sync() { return Call(calls_->sync, handle_.get()); }

 private:
  const Calls* calls_;
  unique_ptr<Handle, void (*)(Handle*)> handle_;
};

class SequentialReader : public FSSequentialFile {
 public:
  SequentialReader(const Calls* calls, Handle* handle) : file_(calls, handle) {}

  IOStatus Read(size_t count, Io, Slice* result, char* scratch, Debug) override {
    IOStatus status = file_.Read(offset_, count, result, scratch);
    offset_ += result->size();
    return status;
  }
  IOStatus Skip(uint64_t count) override {
    offset_ += count;
    return IOStatus::OK();
  }

 private:
  File file_;
  uint64_t offset_ = 0;
};

class RandomReader : public FSRandomAccessFile {
 public:
  RandomReader(const Calls* calls, Handle* handle) : file_(calls, handle) {}

  IOStatus Read(uint64_t offset, size_t count, Io, Slice* result, char* scratch, Debug) const override {
    return file_.Read(offset, count, result, scratch);
  }
  IOStatus GetFileSize(uint64_t* size) override { return file_.Size(size); }

 private:
  File file_;
};

class Appender : public FSWritableFile {
 public:
  Appender(const Calls* calls, Handle* handle) : file_(calls, handle) {}

  using FSWritableFile::Append;
  IOStatus Append(const Slice& data, Io, Debug) override {
    IOStatus status = file_.Write(size_, data);
    if (status.ok()) size_ += data.size();
    return status;
  }
  IOStatus Truncate(uint64_t size, Io, Debug) override {
    return size == size_ ? IOStatus::OK() : IOStatus::NotSupported("truncating an encrypted file");
  }
  IOStatus RangeSync(uint64_t, uint64_t, Io, Debug) override {
    if (size_ - synced_ < kBytesPerSync) return IOStatus::OK();
    synced_ = size_;
    return file_.Sync();
  }
  IOStatus Sync(Io, Debug) override { return file_.Sync(); }
  IOStatus Flush(Io, Debug) override { return IOStatus::OK(); }
  IOStatus Close(Io, Debug) override { return IOStatus::OK(); }
  bool IsSyncThreadSafe() const override { return true; }
  uint64_t GetFileSize(Io, Debug) override { return size_; }

 private:
  File file_;
  uint64_t size_ = 0;
  uint64_t synced_ = 0;
};

class VfsFileSystem : public FileSystemWrapper {
 public:
  explicit VfsFileSystem(const Calls* calls) : FileSystemWrapper(FileSystem::Default()), calls_(calls) {}

  const char* Name() const override { return "PhantomDB"; }
  void SupportedOps(int64_t& operations) override { operations = 0; }

  IOStatus NewSequentialFile(const string& path, const FileOptions&, unique_ptr<FSSequentialFile>* file, Debug) override {
    return Open<SequentialReader>(calls_->open, path, file);
  }
  IOStatus NewRandomAccessFile(const string& path, const FileOptions&, unique_ptr<FSRandomAccessFile>* file, Debug) override {
    return Open<RandomReader>(calls_->open, path, file);
  }
  IOStatus NewWritableFile(const string& path, const FileOptions&, unique_ptr<FSWritableFile>* file, Debug) override {
    return Open<Appender>(calls_->create, path, file);
  }
  IOStatus GetFileSize(const string& path, Io, uint64_t* size, Debug) override {
    unique_ptr<File> file;
    IOStatus status = Open<File>(calls_->open, path, &file);
    *size = 0;
    return status.ok() ? file->Size(size) : status;
  }
  IOStatus SyncFile(const string& path, const FileOptions&, Io, bool, Debug) override {
    unique_ptr<File> file;
    IOStatus status = Open<File>(calls_->open, path, &file);
    return status.ok() ? file->Sync() : status;
  }
  IOStatus DeleteFile(const string& path, Io, Debug) override { return Call(calls_->remove, path.c_str()); }
  IOStatus RenameFile(const string& from, const string& to, Io, Debug) override {
    return Call(calls_->rename, from.c_str(), to.c_str());
  }
  IOStatus LinkFile(const string& from, const string& to, Io, Debug) override {
    return Call(calls_->link, from.c_str(), to.c_str());
  }

  // The info log quotes keys. The generic logger writes it through NewWritableFile.
  IOStatus NewLogger(const string& path, Io io, std::shared_ptr<Logger>* logger, Debug debug) override {
    return FileSystem::NewLogger(path, io, logger, debug);
  }

  // These would bypass the cipher or repeat its keystream. With our options RocksDB needs none of them.
  IOStatus ReopenWritableFile(const string& path, const FileOptions&, unique_ptr<FSWritableFile>*, Debug) override {
    return Refuse(path);
  }
  IOStatus ReuseWritableFile(const string& path, const string&, const FileOptions&, unique_ptr<FSWritableFile>*, Debug) override {
    return Refuse(path);
  }
  IOStatus NewRandomRWFile(const string& path, const FileOptions&, unique_ptr<FSRandomRWFile>*, Debug) override {
    return Refuse(path);
  }
  IOStatus NewMemoryMappedFileBuffer(const string& path, unique_ptr<MemoryMappedFileBuffer>*) override { return Refuse(path); }
  IOStatus Truncate(const string& path, size_t, Io, Debug) override { return Refuse(path); }

 private:
  static IOStatus Refuse(const string& path) { return IOStatus::NotSupported("changing an encrypted file", path); }

  template <class Kind, class Base>
  IOStatus Open(Handle* (*open)(IOStatus*, const char*), const string& path, unique_ptr<Base>* file) {
    IOStatus status;
    Handle* handle = open(&status, path.c_str());
    file->reset(handle ? new Kind(calls_, handle) : nullptr);
    return status;
  }

  const Calls* calls_;
};

}  // namespace

extern "C" rocksdb_env_t* phantomdb_create_env(const Calls* calls) {
  return new rocksdb_env_t{NewCompositeEnv(std::make_shared<VfsFileSystem>(calls)).release(), false};
}

extern "C" void phantomdb_set_status(IOStatus* status, Failure failure, const char* text, size_t length) {
  Slice message(text, length);
  switch (failure) {
    case Failure::kOther:
      *status = IOStatus::IOError(message);
      break;
    case Failure::kNotFound:
      *status = IOStatus::PathNotFound(message);
      break;
    case Failure::kDiskFull:
      *status = IOStatus::NoSpace(message);
      status->SetRetryable(true);
      break;
    case Failure::kCorruption:
      *status = IOStatus::Corruption(message);
      break;
  }
}
