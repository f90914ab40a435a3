# An erasure cuts a batch before the partner copies it. The partner exports the rest of that batch
# while the owner is off.
invite site=acme company=bolt
add_device site=acme device=truck kind=private
send_late site=acme device=truck stream=air degrees=-18 hours=2 form=senml
send_late site=acme device=truck stream=air degrees=-18 hours=9 form=senml
read site=acme stream=truck/air
erase site=acme stream=truck/air hours=6 by=acme
share site=acme device=truck since=ever with=bolt
stop site=acme signal=TERM
