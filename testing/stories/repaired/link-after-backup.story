# Only the partner's ledger knows the link. The restore ends it, and no confirmation revives it.
invite site=acme company=bolt
add_device site=acme device=truck kind=private
back_up site=acme by=acme
link site=acme name=guest1 device=truck since=ever until=never by=acme
restore site=acme machine=same partners=awaited
confirm site=acme
