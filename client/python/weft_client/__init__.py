"""Client of the Weft ledger: post, read, follow, verify, pay, share, agree, buy and sell.

    from weft_client import Client

    client = Client()
    client.post("lab/temp", 21.5)
    for reading in client.read("lab/temp", since="1h"):
        print(reading.time, reading.value)

`Client` and `AsyncClient` talk to nodes, and `Device` posts to a gateway. Notes, such as a lost
connection, go to the logger `weft_client`.
"""

from .agreement_results import Agreement, AgreementChange, ListedAgreement, Party, Source
from .async_client import AsyncClient
from .client import Client
from .commands import CommandReport
from .device import Device
from .errors import NotFoundError, ProofError, RefusedError, UnreachableError, UsageError, WeftError
from .grants import GivenGrant, Grant
from .management import DeviceToken, InputSettings, ListedDevice, NamedDevice
from .offline import create_key, verify, verify_range
from .results import (
    Bill,
    BillRow,
    BoughtReading,
    CountedReading,
    FollowedReading,
    Interval,
    Offer,
    OfferSensor,
    Posted,
    Proven,
    ProvenRange,
    Quote,
    RangeSummary,
    Reading,
    Statement,
    StatementEntry,
    Stream,
    StreamCount,
)
from .sales import AsyncSale, Claim, Sale, SaleSummary
from .series import Series, Summary

__all__ = [
    "Agreement",
    "AgreementChange",
    "AsyncClient",
    "AsyncSale",
    "Bill",
    "BillRow",
    "BoughtReading",
    "Claim",
    "Client",
    "CommandReport",
    "CountedReading",
    "Device",
    "DeviceToken",
    "FollowedReading",
    "GivenGrant",
    "Grant",
    "InputSettings",
    "Interval",
    "ListedAgreement",
    "ListedDevice",
    "NamedDevice",
    "NotFoundError",
    "Offer",
    "OfferSensor",
    "Party",
    "Posted",
    "ProofError",
    "Proven",
    "ProvenRange",
    "Quote",
    "RangeSummary",
    "Reading",
    "RefusedError",
    "Sale",
    "SaleSummary",
    "Series",
    "Source",
    "Statement",
    "StatementEntry",
    "Stream",
    "StreamCount",
    "Summary",
    "UnreachableError",
    "UsageError",
    "WeftError",
    "create_key",
    "verify",
    "verify_range",
]
