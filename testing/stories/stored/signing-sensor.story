# The readings of a signing sensor are shared and sold like any others. Its repeats store nothing
# twice, also after a kill and a restore, and a board with an erased flash continues. A message that
# somebody also attaches to the ledger counts once.
invite site=acme company=bolt
add_device site=acme device=truck kind=private
send_signed site=acme device=truck readings=3 flash=kept intruder=yes
share site=acme device=truck since=ever with=bolt
sell site=acme device=truck by=acme
stop site=acme signal=KILL
start site=acme
send_again site=acme stream=truck/signed
buy site=acme stream=truck/signed by=visitor
add_device site=acme device=freezer kind=public
toggle_public site=acme device=freezer
share site=acme device=freezer since=ever with=bolt
add_alarm site=acme device=freezer recovery=given by=acme
disclose site=acme device=freezer first=site signature=lost signer=published
back_up site=acme by=acme waiting=no
disclose site=acme device=freezer first=ledger signature=kept signer=published
send_signed site=acme device=truck readings=1 flash=kept intruder=no
restore site=acme machine=new partners=awaited
send_again site=acme stream=truck/signed
send_signed site=acme device=truck readings=3 flash=erased intruder=no
read site=acme stream=truck/signed
erase site=acme stream=truck/signed hours=1 by=acme
