# A receiver is changed from any login, comes back with a backup, and shows its URL nowhere.
log_in site=acme name=acme-pc1 by=acme used=now
set_receiver site=acme name=night kind=ntfy by=acme-pc1
test_receiver site=acme name=night by=acme
back_up site=acme by=acme waiting=no
set_receiver site=acme name=night kind=slack by=acme
set_receiver site=acme name=office kind=discord by=acme-pc1
end_login site=acme name=acme-pc1
remove_receiver site=acme name=night by=acme
restore site=acme machine=new partners=awaited
confirm site=acme
