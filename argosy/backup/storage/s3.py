"""The requests to S3-compatible storage. botocore finds the credentials, signs and retries.

Its errors can quote a header, a URL with a password or the output of a credential helper. Each therefore becomes an
`OSError` with a fixed text and no cause.
"""

import io
import re
from base64 import b64encode
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import partial
from hashlib import md5
from itertools import count
from threading import Event
from typing import TYPE_CHECKING, Final

import boto3
from botocore import exceptions
from botocore.config import Config

from argosy.backup.storage.base import RequestFailed

if TYPE_CHECKING:
    import types_boto3_s3
    from types_boto3_s3.type_defs import CompletedPartTypeDef

type Client = types_boto3_s3.S3Client

PART_BYTES: Final = 8 << 20
# Cloudflare R2 needs parts of one size. An object has at most 10,000 parts, so those of a huge one must still grow.
EQUAL_PARTS: Final = 5_500
PARTS_PER_DOUBLING: Final = 500
READ_BYTES: Final = 4 << 20
LIST_PAGE_KEYS: Final = 1_000
ATTEMPTS: Final = 5
PAUSE_SECONDS: Final = 0.5  # It doubles with each attempt. botocore's own pauses are too short for a server's restart.
CONNECT_SECONDS: Final = 5
READ_SECONDS: Final = 60

_CONFLICT: Final = 409
_INTERNAL_SERVER_ERROR: Final = 500
_NOT_IMPLEMENTED: Final = 501

_CREDENTIALS_ADVICE: Final = "check AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or the profile or role"
_ADVICE_BY_STATUS: Final = {
    301: "set AWS_DEFAULT_REGION to the bucket's region",
    401: _CREDENTIALS_ADVICE,
    403: f"{_CREDENTIALS_ADVICE}, and its permissions on the bucket",
    404: "check that the bucket exists",
}
_ERROR_BY_STATUS: Final[dict[int, type[OSError]]] = {404: FileNotFoundError, 412: FileExistsError}
_TRANSFER_ERRORS: Final = (exceptions.HTTPClientError, exceptions.IncompleteReadError)


@contextmanager
def translated_errors() -> Iterator[None]:
    """Turn botocore's errors into `OSError`. A missing object or a failed condition gets the matching subclass."""
    try:
        yield
    except exceptions.ClientError as error:
        status = error.response.get("ResponseMetadata", {}).get("HTTPStatusCode", 0)
        code = re.match("[A-Za-z]{0,60}", error.response.get("Error", {}).get("Code") or "")
        answer = f"the server answered {status} {code[0] if code else ''}".strip()
        text = "; ".join(filter(None, (answer, _ADVICE_BY_STATUS.get(status))))
        raise _ERROR_BY_STATUS.get(status, RequestFailed)(text) from None
    except exceptions.SSLError:
        raise RequestFailed(
            "the server's certificate is not trusted; set AWS_CA_BUNDLE to that of its authority"
        ) from None
    except (exceptions.ConnectionError, *_TRANSFER_ERRORS) as error:
        raise RequestFailed(
            f"the request failed ({type(error).__name__}); check AWS_ENDPOINT_URL and the network"
        ) from None
    except (exceptions.BotoCoreError, ValueError) as error:
        raise RequestFailed(f"the S3 settings are not usable ({type(error).__name__}); {_CREDENTIALS_ADVICE}") from None


def _pause_after(failures: int) -> None:
    Event().wait(PAUSE_SECONDS * (2**failures // 2))


def new_client() -> Client:
    """Return a client that is configured by AWS's environment variables and files."""
    config = Config(
        connect_timeout=CONNECT_SECONDS,
        read_timeout=READ_SECONDS,
        retries={"mode": "standard", "total_max_attempts": ATTEMPTS},
        # Backups have their own checksums, and many servers reject the newer ones of S3.
        request_checksum_calculation="when_required",
        response_checksum_validation="when_required",
    )
    with translated_errors():
        client = boto3.Session().client("s3", config=config)
    client.meta.events.register(
        "request-created", lambda request, **_: _pause_after(request.context["retries"]["attempt"] - 1)
    )
    return client


class Download(io.RawIOBase):
    """An object, read with one request per part. A slow reader thus holds no connection that could time out."""

    def __init__(self, client: Client, bucket: str, key: str, size: int) -> None:
        self._client, self._bucket, self._key, self._size = client, bucket, key, size
        self._offset = 0

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: memoryview) -> int:  # type: ignore[override]
        length = min(len(buffer), self._size - self._offset)
        with translated_errors():
            data = self._fetch(length) if length else b""
        buffer[: len(data)] = data
        self._offset += len(data)
        return len(data)

    def _fetch(self, length: int) -> bytes:
        span = f"bytes={self._offset}-{self._offset + length - 1}"
        for attempt in count(1):
            body = self._client.get_object(Bucket=self._bucket, Key=self._key, Range=span)["Body"]
            try:
                with body:
                    data = body.read(length)
                    body.read(1)  # This checks the length, and frees the connection.
                    return data
            except _TRANSFER_ERRORS:  # botocore retries a request only until its headers have arrived.
                if attempt == ATTEMPTS:
                    raise
            _pause_after(attempt)
        raise AssertionError("unreachable")


def _content_md5(body: bytes) -> str:
    """Return the checksum that all servers know. A bucket with Object Lock refuses uploads without a checksum."""
    return b64encode(md5(body, usedforsecurity=False).digest()).decode()


class ExclusivePut:
    """The creation of a small object. `may_have_written` is false while the server has refused every request."""

    def __init__(self, client: Client, bucket: str, key: str, body: bytes) -> None:
        self._put = partial(client.put_object, Bucket=bucket, Key=key, Body=body, ContentMD5=_content_md5(body))
        self.may_have_written = False

    def send(self) -> None:
        """Write the object. Raises `FileExistsError` if it exists, unless the server lacks conditional writes."""
        put = partial(self._put, IfNoneMatch="*")
        with translated_errors():
            for attempt in count(1):
                was_ambiguous = self.may_have_written
                self.may_have_written = True
                try:
                    put()
                    return
                except exceptions.ClientError as error:
                    metadata = error.response["ResponseMetadata"]
                    status = metadata["HTTPStatusCode"]
                    is_refusal = status < _INTERNAL_SERVER_ERROR or status == _NOT_IMPLEMENTED
                    if is_refusal and not metadata.get("RetryAttempts"):
                        self.may_have_written = was_ambiguous
                    if status == _NOT_IMPLEMENTED and put is not self._put:
                        put = self._put
                    elif status == _CONFLICT and attempt < ATTEMPTS:
                        _pause_after(attempt)
                    else:
                        raise


def part_bytes(earlier_parts: int) -> int:
    """Return the size of the next part of an upload. Only the last part is smaller."""
    doublings = max(0, 1 + (earlier_parts - EQUAL_PARTS) // PARTS_PER_DOUBLING)
    return PART_BYTES << doublings


class Upload:
    """An object that is being written. It appears with `finish`, and a small one needs only that request."""

    def __init__(self, client: Client, bucket: str, key: str) -> None:
        self._client, self._bucket, self.key = client, bucket, key
        self._buffer = bytearray()
        self._parts: list[CompletedPartTypeDef] = []
        self._id = ""

    def write(self, data: bytes) -> None:
        """Append to the object."""
        self._buffer += data
        while len(self._buffer) >= part_bytes(len(self._parts)):
            with translated_errors():
                self._send_part()

    def _send_part(self) -> None:
        client, number = self._client, len(self._parts) + 1
        self._id = self._id or client.create_multipart_upload(Bucket=self._bucket, Key=self.key)["UploadId"]
        body = bytes(memoryview(self._buffer)[: part_bytes(len(self._parts))])
        self._buffer = self._buffer[len(body) :]
        reply = client.upload_part(
            Bucket=self._bucket,
            Key=self.key,
            UploadId=self._id,
            PartNumber=number,
            Body=body,
            ContentMD5=_content_md5(body),
        )
        self._parts.append({"PartNumber": number, "ETag": reply["ETag"]})

    def finish(self) -> None:
        """Send the rest, and complete the object."""
        with translated_errors():
            if not self._id:
                body = bytes(self._buffer)
                self._client.put_object(Bucket=self._bucket, Key=self.key, Body=body, ContentMD5=_content_md5(body))
                return
            if self._buffer:
                self._send_part()
        with suppress(FileNotFoundError), translated_errors():  # A retry finds no upload if its first attempt worked.
            self._client.complete_multipart_upload(
                Bucket=self._bucket, Key=self.key, UploadId=self._id, MultipartUpload={"Parts": self._parts}
            )
        self._id = ""

    def discard(self) -> None:
        """Remove the parts, and the object if it exists."""
        with translated_errors():
            if self._id:
                with suppress(exceptions.ClientError):  # The upload may have been completed.
                    self._client.abort_multipart_upload(Bucket=self._bucket, Key=self.key, UploadId=self._id)
            self._client.delete_object(Bucket=self._bucket, Key=self.key)
