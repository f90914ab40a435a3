# Each change has one entry: across kills, after a restore, and for staff only the open kinds.
add_device site=acme device=truck kind=private
send site=acme device=truck stream=air degrees=-18 form=http
log_in site=acme name=acme-pc1 by=acme used=now
hire site=acme name=acme-staff1 role=viewer by=acme-pc1
new_token site=acme name=reader1 device=truck until=never by=acme-pc1
add_note site=acme device=truck by=acme-pc1
pay site=acme id=invoice-1 to=visitor by=acme-pc1
pay_again site=acme id=invoice-1 by=acme
kill_during_changes site=acme device=truck after_ms=130
kill_during_changes site=acme device=truck after_ms=230
erase site=acme stream=truck/air hours=1 by=acme
read_journal site=acme by=acme-staff1
back_up site=acme by=acme waiting=no
add_note site=acme device=truck by=acme
remove_device site=acme device=truck by=acme
restore site=acme machine=new partners=awaited
remove_device site=acme device=truck by=acme
add_device site=acme device=truck kind=private inherit=omitted
add_note site=acme device=truck by=acme
